# The deb and rpm packages. deploy/release.sh copies this directory next to the program and runs nfpm there.
name: mainstem
version: ${VERSION}
arch: ${ARCH}
section: database
maintainer: The Mainstem Authors
license: Apache-2.0
description: A clustered, replicated store of append-only streams
recommends: [ca-certificates]
contents:
  - {src: mainstem, dst: /usr/bin/mainstem}
  - {src: mainstem.service, dst: /usr/lib/systemd/system/mainstem.service}
  - {src: mainstem.toml, dst: /etc/mainstem/mainstem.toml, type: config|noreplace, file_info: {mode: 0640}}
  - {src: man1/*.1.gz, dst: /usr/share/man/man1/}
  - {src: LICENSE, dst: /usr/share/doc/mainstem/copyright}
  - {src: NOTICE, dst: /usr/share/doc/mainstem/NOTICE}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/doc/mainstem/THIRD_PARTY_LICENSES}
  - {src: CHANGELOG.md, dst: /usr/share/doc/mainstem/CHANGELOG.md}
  - {src: docs, dst: /usr/share/doc/mainstem/docs, type: tree}
  - {src: examples, dst: /usr/share/doc/mainstem/examples, type: tree}
  - {src: sdk, dst: /usr/share/doc/mainstem/sdk, type: tree}
  - {src: deploy, dst: /usr/share/doc/mainstem/deploy, type: tree}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
