#!/bin/sh
# Stops the node at a removal, but not at an upgrade. The data and the user remain.
set -e
case $1 in
  remove | 0) # from dpkg and from rpm
    if [ -d /run/systemd/system ]; then systemctl disable --now mainstem; fi
    ;;
esac
