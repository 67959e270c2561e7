"""Async models that query a real PostgreSQL server through Django."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import postgres
from cluster import Cluster
from support import variables_with

pytestmark = pytest.mark.tier("release")


@pytest.mark.parametrize("file", ["django_postgres.py", "django_neighbours.py"])
def test_answers_share_connections_and_survive_faults(cluster: Cluster, name: str, file: str) -> None:
    if not postgres.PG_CTL:
        (pytest.fail if os.environ.get("CI") else pytest.skip)("PostgreSQL is missing. Install the package postgresql.")
    folders = Path(postgres.__file__).parent, Path(__file__).parents[1]
    variables = variables_with(*folders, DS_URL=",".join(cluster.urls), DS_TOKEN=cluster.api_key)
    with postgres.server(max_connections=10) as directory:
        script = Path(__file__).with_name(file)
        subprocess.run([sys.executable, script, directory, name], env=variables, check=True)
