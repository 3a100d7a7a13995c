#!/bin/sh
# Explains the failure of a Dockerfile that was written for RabbitMQ's Alpine image.
echo 'This image is based on Debian, not Alpine: replace "apk add PACKAGE" with "apt-get update && apt-get install -y PACKAGE".' >&2
echo "If a script chooses the package manager by itself, remove $0 first." >&2
exit 127
