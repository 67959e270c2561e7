"""`Resumable` responds as the releases have. sdk/python/tests/record_responses.py records a release."""

import json
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest
from exchanges import CASES, responses_of

from mainstem import Mainstem

# The history of the releases has left the text of a stopped answer open.
RECORDED = {
    path.stem: json.loads(path.read_text().replace('"state":"streaming"', '"state":"done"'))
    for path in Path(__file__).with_name("responses").glob("*.json")
}
# Where the releases differ, these responses are not today's. Today's must then be that of the other releases.
OUTDATED = {
    # One release has status 204, and the other an answer without events. Each client of a streaming route can read
    # such an answer, but useChat throws at 204.
    "steer: useChat with generator of chunks: second message": "82e47314",
    "steer: useChat with text: second message": "82e47314",
    "steer: fetch with ai-sdk: second message": "76d0d314",
    # The model ran before the refusal. See "The model of a chat starts when" in test/releases/differences.txt.
    "refusals: useChat with *: regeneration of an old tab": "76d0d314",
}


def without_additions(today: Any, recorded: Any) -> Any:
    """Removes the headers and the fields of JSON that a release has not had."""
    if isinstance(today, dict) and isinstance(recorded, dict) and recorded:
        return {key: without_additions(value, recorded[key]) for key, value in today.items() if key in recorded}
    if isinstance(today, list) and isinstance(recorded, list) and len(today) == len(recorded):
        return list(map(without_additions, today, recorded))
    return today


def releases_for(step: str) -> list[str]:
    outdated = {release for pattern, release in OUTDATED.items() if fnmatch(step, pattern)}
    return sorted(RECORDED.keys() - outdated)


@pytest.mark.usefixtures("errors")
@pytest.mark.parametrize("case", CASES)
async def test_responses_are_those_of_the_releases(client: Mainstem, case: str) -> None:
    today = {f"{case}: {step}": response for step, response in (await responses_of(client, case)).items()}
    for responses in RECORDED.values():
        assert list(today) == [step for step in responses if step.startswith(f"{case}: ")]
    for step, response in today.items():
        for release in releases_for(step):
            assert without_additions(response, RECORDED[release][step]) == RECORDED[release][step], (step, release)


def test_only_a_response_that_differs_from_another_release_is_outdated() -> None:
    for pattern, release in OUTDATED.items():
        steps = [step for step in RECORDED[release] if fnmatch(step, pattern)]
        assert steps and all(RECORDED[releases_for(step)[0]][step] != RECORDED[release][step] for step in steps)
