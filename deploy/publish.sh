#!/usr/bin/env bash
# Publishes the wheels and the npm packages of a release: deploy/publish.sh DIRECTORY
#
# PyPI needs PYPI_TOKEN. npm needs NPM_PUBLISH=true, and then uses trusted publishing on GitHub and your npm login
# elsewhere. The script skips a registry whose variable is not set. It can run again after a failure: PyPI accepts an
# identical file twice, and the script skips what npm already has.
set -euo pipefail
dist=$(cd "${1:?usage: deploy/publish.sh DIRECTORY}" && pwd)
cd "$(dirname "$0")/.."
version=$(cat VERSION)

if [ -z "${PYPI_TOKEN:-}" ]; then
  echo "The wheels are not published, because PYPI_TOKEN is not set."
else
  env -u PYPI_TOKEN -u ACTIONS_ID_TOKEN_REQUEST_TOKEN sdk/python/setup.sh
  UV_PUBLISH_TOKEN=$PYPI_TOKEN sdk/python/.venv/bin/uv publish "$dist"/*.whl
fi

if [ "${NPM_PUBLISH:-}" != true ]; then
  echo "The npm packages are not published, because NPM_PUBLISH is not true."
  exit
fi
# npm skips an optional dependency that does not exist, so @mainstem/server must follow all four programs.
names=(server-{linux,darwin}-{x64,arm64} server sdk)
for name in "${names[@]}"; do
  [ -e "$dist/mainstem-$name-$version.tgz" ] ||
    { echo "$dist lacks mainstem-$name-$version.tgz; run make release for all platforms" >&2; exit 1; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tag=latest
[[ $version != *-* ]] || tag=next
for name in "${names[@]}"; do
  [ "$(npm view "@mainstem/$name@$version" version 2>/dev/null)" != "$version" ] || continue
  package=$dist/mainstem-$name-$version.tgz
  if [ -n "${GITHUB_REPOSITORY:-}" ]; then # npm checks the provenance against the repository that the package names.
    tar -xzf "$package" -C "$work"
    (cd "$work/package" && npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git")
    tar -tzf "$package" | tar -czf "$work/$name.tgz" -C "$work" --no-recursion -T -
    package=$work/$name.tgz
  fi
  npm publish --access public --tag $tag "$package"
done
