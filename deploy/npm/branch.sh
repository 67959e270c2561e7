#!/usr/bin/env bash
# Pushes the built JavaScript client to the branch npm of a repository: deploy/npm/branch.sh TARBALL GIT_URL
#
# npm installs from git only if package.json is at the root. Each run adds a commit, so the commits in existing lock
# files stay reachable. A run with an unchanged package adds none.
set -euo pipefail
[ $# = 2 ] || { echo "usage: deploy/npm/branch.sh TARBALL GIT_URL" >&2; exit 1; }
tarball=$1 url=$2
if [ -d "$url" ]; then url=$(cd "$url" && pwd); fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tar -xzf "$tarball" -C "$work"
cd "$work/package"
# With a build script, npm would try to rebuild the package at each installation.
npm pkg delete scripts devDependencies overrides

git init --quiet
previous=$(git ls-remote "$url" refs/heads/npm)
if [ -n "$previous" ]; then
  git fetch --quiet "$url" refs/heads/npm
  git update-ref HEAD FETCH_HEAD
fi
git add --all --force
git diff --cached --quiet ||
  git -c user.name=Mainstem -c user.email=release@mainstem.invalid commit --quiet -m "$(basename "$tarball" .tgz)"
git push --quiet "$url" HEAD:refs/heads/npm
