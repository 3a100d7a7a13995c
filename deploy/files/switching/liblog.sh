# shellcheck shell=bash
# Has the logging functions that the init containers of Bitnami's chart include from the image.
log() { echo "$*" >&2; }
info() { log INFO "$@"; }
warn() { log WARN "$@"; }
error() { log ERROR "$@"; }
debug() { :; }
