#!/usr/bin/env bash
# Packs the npm packages of the program.
#
#   deploy/npm/build.sh TARGET                  @mainstem/server, which has an optional dependency for each of $PLATFORMS
#   deploy/npm/build.sh PLATFORM FILES TARGET   the dependency for one platform; FILES is as for deploy/pypi/build.sh
#
# No package has an install script. tar packs them, because npm pack needs much more CPU time for a program.
set -euo pipefail
[ $# = 1 ] || [ $# = 3 ] || { echo "usage: deploy/npm/build.sh [PLATFORM FILES] TARGET" >&2; exit 1; }
here=$(cd "$(dirname "$0")" && pwd) target=${!#}
root=$here/../..
version=$(cat "$root/VERSION")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
package=$work/package
mkdir -p "$package" "$target"
cp "$root"/{LICENSE,NOTICE} "$package"

if [ $# = 1 ]; then
  name=server
  "$root/sdk/js/setup.sh"
  # make check checks the types.
  "$root/sdk/js/node_modules/.bin/tsc" --project "$here/tsconfig.build.json" --noCheck --outDir "$package/dist"
  chmod +x "$package/dist/launcher.js"
  cp "$here/README.md" "$package"
  # For a dependency that the release lacks, npm would ask the registry, and npm ci would reject the lock file.
  node -p 'const [, source, version, list] = process.argv
    const platforms = list.match(/\S+/g).map((p) => p.replace("/", "-").replace("amd64", "x64"))
    const optionalDependencies = Object.fromEntries(platforms.map((p) => [`@mainstem/server-${p}`, version]))
    JSON.stringify({ ...require(source), version, optionalDependencies }, null, 2)' \
    "$here/package.json" "$version" "${PLATFORMS:?set it as for deploy/release.sh}" >"$package/package.json"
else
  os=${1%/*} cpu=${1#*/}
  cpu=${cpu/amd64/x64}
  name=server-$os-$cpu
  cp "$2/mainstem" "$package"
  [ ! -e "$2/THIRD_PARTY_LICENSES" ] || cp "$2/THIRD_PARTY_LICENSES" "$package"
  # With preferUnplugged, Yarn unpacks the program.
  cat >"$package/package.json" <<END
{
  "name": "@mainstem/$name",
  "version": "$version",
  "description": "The program of Mainstem for $os on $cpu. Install @mainstem/server instead.",
  "license": "Apache-2.0",
  "os": ["$os"],
  "cpu": ["$cpu"],
  "preferUnplugged": true
}
END
fi
# The archive has no entries for directories, like one from npm pack.
(cd "$work" && find package -type f | sort | COPYFILE_DISABLE=1 tar --owner=0 --group=0 --numeric-owner -czf - -T -) \
  >"$target/mainstem-$name-$version.tgz"
