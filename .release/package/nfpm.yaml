# nfpm reads this file in the output directory of .release/build.
name: hourmark
arch: ${ARCH}
version: ${VERSION}
release: 1
section: database
priority: optional
maintainer: Hourmark maintainers <hourmark@localhost>
license: MIT OR Apache-2.0
description: |
  Replicated database for response times
  Hourmark ingests events over HTTP and reports the count, average, minimum,
  maximum and any percentile for each app and hour. This package runs one node
  of a cluster.

depends: [systemd]
scripts: {preinstall: preinstall, postinstall: postinstall, preremove: preremove}
deb: {compression: xz}
rpm: {compression: xz, buildhost: localhost}

contents:
  - {src: hourmark, dst: /usr/bin/hourmark, file_info: {mode: 0755}}
  - {src: hourmark.toml, dst: /etc/hourmark/hourmark.toml, type: config|noreplace, file_info: {mode: 0640, group: hourmark}}
  - {src: hourmark.service, dst: /usr/lib/systemd/system/hourmark.service, file_info: {mode: 0644}}
  - {src: hourmark.sysusers, dst: /usr/lib/sysusers.d/hourmark.conf, file_info: {mode: 0644}}
  - {src: man/*, dst: /usr/share/man/man1/, file_info: {mode: 0644}}
  - {src: completions/bash, dst: /usr/share/bash-completion/completions/hourmark, file_info: {mode: 0644}}
  - {src: completions/fish, dst: /usr/share/fish/vendor_completions.d/hourmark.fish, file_info: {mode: 0644}}
  - {src: completions/zsh, dst: /usr/share/zsh/vendor-completions/_hourmark, packager: deb, file_info: {mode: 0644}}
  - {src: completions/zsh, dst: /usr/share/zsh/site-functions/_hourmark, packager: rpm, file_info: {mode: 0644}}
  - {src: LICENSES, dst: /usr/share/doc/hourmark/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: LICENSES, dst: /usr/share/licenses/hourmark/LICENSES, type: license, packager: rpm, file_info: {mode: 0644}}
