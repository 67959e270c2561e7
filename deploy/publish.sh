#!/usr/bin/env bash
# Publishes the wheels and the npm packages of a release: deploy/publish.sh DIRECTORY
#
# PYPI_TOKEN and NPM_TOKEN contain the tokens of the registries. Without a token, the script skips the registry. It
# can run again after a failure: PyPI accepts an identical file twice, and the script skips what npm already has.
set -euo pipefail
dist=$(cd "${1:?usage: deploy/publish.sh DIRECTORY}" && pwd)
cd "$(dirname "$0")/.."
version=$(cat VERSION)

if [ -z "${PYPI_TOKEN:-}" ]; then
  echo "The wheels are not published, because PYPI_TOKEN is not set."
else
  env -u PYPI_TOKEN -u NPM_TOKEN sdk/python/setup.sh
  UV_PUBLISH_TOKEN=$PYPI_TOKEN sdk/python/.venv/bin/uv publish "$dist"/*.whl
fi

if [ -z "${NPM_TOKEN:-}" ]; then
  echo "The npm packages are not published, because NPM_TOKEN is not set."
  exit
fi
# npm skips an optional dependency that does not exist, so @mainstem/server must follow all four programs.
names=(server-{linux,darwin}-{x64,arm64} server sdk)
for name in "${names[@]}"; do
  [ -e "$dist/mainstem-$name-$version.tgz" ] ||
    { echo "$dist lacks mainstem-$name-$version.tgz; run make release for all platforms" >&2; exit 1; }
done
registry=$(npm config get registry)
settings=$(mktemp)
trap 'rm -f "$settings"' EXIT
registry=${registry%/}/
printf 'registry=%s\n%s:_authToken=${NPM_TOKEN}\n' "$registry" "${registry#*:}" >"$settings"
tag=latest
[[ $version != *-* ]] || tag=next
for name in "${names[@]}"; do
  [ "$(npm view --userconfig "$settings" "@mainstem/$name@$version" version 2>/dev/null)" = "$version" ] ||
    npm publish --userconfig "$settings" --access public --tag $tag "$dist/mainstem-$name-$version.tgz"
done
