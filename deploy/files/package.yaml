# The nfpm description of the .deb and .rpm packages. Paths are relative to deploy/.
name: understudy
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The Understudy authors <understudy-mq@users.noreply.github.com>
homepage: https://github.com/understudy-mq/understudy
license: Apache-2.0
description: |-
  replicated AMQP message broker with a standby cluster
  Understudy supports AMQP 0-9-1 and 1.0. A confirmed message is on disk on a
  majority of the nodes. A standby cluster replicates the primary. After a
  failover, clients resume there with their queues and unacknowledged messages.
contents:
  - src: ${BINARY}
    dst: /usr/bin/understudy
    expand: true
    file_info: {mode: 0755}
  # These links are off the PATH, so that the package can be installed beside rabbitmq-server.
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmqctl, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-diagnostics, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-plugins, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-queues, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-server, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-streams, type: symlink}
  - {src: ../../../bin/understudy, dst: /usr/lib/understudy/bin/rabbitmq-upgrade, type: symlink}
  - src: files/understudy.service
    dst: /usr/lib/systemd/system/understudy.service
    file_info: {mode: 0644}
  - src: files/understudy-sidecar.service
    dst: /usr/lib/systemd/system/understudy-sidecar.service
    file_info: {mode: 0644}
  - src: files/sidecar.env
    dst: /etc/understudy/sidecar.env
    type: config|noreplace
    file_info: {mode: 0644}
  - src: files/understudy.yaml
    dst: /etc/understudy/understudy.yaml
    type: config|noreplace
    file_info: {mode: 0640, group: understudy}
  - src: files/needrestart.conf
    dst: /etc/needrestart/conf.d/understudy.conf
    type: config|noreplace
    file_info: {mode: 0644}
  - dst: /var/lib/understudy
    type: dir
    file_info: {mode: 0700, owner: understudy, group: understudy}
  - src: ${HELP}/understudy.1.gz
    dst: /usr/share/man/man1/understudy.1.gz
    expand: true
    file_info: {mode: 0644}
  - src: ${HELP}/completion.bash
    dst: /usr/share/bash-completion/completions/understudy
    expand: true
    file_info: {mode: 0644}
  - src: ${HELP}/completion.fish
    dst: /usr/share/fish/vendor_completions.d/understudy.fish
    expand: true
    file_info: {mode: 0644}
  - src: ${HELP}/completion.zsh
    dst: /usr/share/zsh/vendor-completions/_understudy
    expand: true
    file_info: {mode: 0644}
    packager: deb
  - src: ${HELP}/completion.zsh
    dst: /usr/share/zsh/site-functions/_understudy
    expand: true
    file_info: {mode: 0644}
    packager: rpm
  - src: files/copyright
    dst: /usr/share/doc/understudy/copyright
    file_info: {mode: 0644}
scripts:
  preinstall: files/before-install.sh
  postinstall: files/after-install.sh
  preremove: files/before-remove.sh
  postremove: files/after-remove.sh
overrides:
  deb:
    depends: [debconf | debconf-2.0, passwd]
    recommends: [ca-certificates] # to verify identity providers and directories
  rpm:
    depends: [shadow-utils]
deb:
  compression: xz
  scripts:
    templates: files/questions
    config: files/ask.sh
rpm:
  buildhost: understudy
  summary: Replicated AMQP message broker with a standby cluster
