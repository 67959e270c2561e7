"""Records the responses of a release for public/asgi/test_responses.py: python tests/record_responses.py COMMIT"""

import asyncio
import json
import subprocess
import sys
import tempfile
from pathlib import Path

PUBLIC = Path(__file__).resolve().with_name("public")


async def record(source: str) -> str:
    """Returns JSON with a line for each response."""
    from exchanges import CASES, responses_of

    import mainstem

    from cluster import shared_cluster

    assert mainstem.__file__.startswith(source), f"{mainstem.__file__} is not the package of the release"
    cluster, lines = shared_cluster(), []
    async with mainstem.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120) as client:
        for case in CASES:
            for step, response in (await responses_of(client, case)).items():
                lines.append(f"{json.dumps(f'{case}: {step}')}: {json.dumps(response, separators=(',', ':'))}")
    return "{\n" + ",\n".join(lines) + "\n}\n"


def main(commit: str) -> None:
    with tempfile.TemporaryDirectory() as source:
        archive = subprocess.check_output(["git", "archive", f"{commit}:sdk/python/src"], cwd=PUBLIC.parents[3])
        subprocess.run(["tar", "-xC", source], input=archive, check=True)
        sys.path[:0] = [source, str(PUBLIC), str(PUBLIC / "asgi")]
        (PUBLIC / "asgi" / "responses" / f"{commit}.json").write_text(asyncio.run(record(source)))


if __name__ == "__main__":
    main(sys.argv[1])
