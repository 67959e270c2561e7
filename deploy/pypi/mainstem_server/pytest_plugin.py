"""The fixture `mainstem_node`. pytest loads this module through an entry point of the package."""

from collections.abc import Iterator

import pytest

from . import Node, start_node


@pytest.fixture
def mainstem_node() -> Iterator[Node]:
    """An empty node of Mainstem for one test. The report of a failed test contains its log."""
    with start_node() as node:
        yield node
        print(node.log())
