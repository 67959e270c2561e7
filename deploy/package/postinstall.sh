#!/bin/sh
# Does not start the node, because a node without cluster settings creates a cluster of its own.
# Does not restart it either, because the nodes of a cluster must restart one after the other.
set -e
getent group mainstem >/dev/null || groupadd --system mainstem
getent passwd mainstem >/dev/null ||
  useradd --system --gid mainstem --home-dir /var/lib/mainstem --shell /usr/sbin/nologin mainstem
# The settings can contain secrets, so only root and this group can read them.
if [ -e /etc/mainstem/mainstem.toml ]; then chgrp mainstem /etc/mainstem/mainstem.toml; fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  if systemctl --quiet is-active mainstem; then
    # The service also starts in /. A failed check must not fail the installation.
    if (cd / && /usr/bin/mainstem config check --config /etc/mainstem/mainstem.toml); then
      echo "The previous version still runs. On one node after the other, run: systemctl restart mainstem"
    else
      echo "The previous version still runs, and this version does not start with /etc/mainstem/mainstem.toml alone."
      echo "Correct the settings above, unless the unit adds them. Then run on one node after the other: systemctl restart mainstem"
    fi
    exit 0
  fi
fi
echo "Edit /etc/mainstem/mainstem.toml, then run: systemctl enable --now mainstem"
