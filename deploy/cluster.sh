#!/usr/bin/env bash
# Runs three nodes on this machine until Ctrl-C, for make cluster. Environment variables:
#   CLUSTER_DIR    directory for data and logs; the default is .data
#   CLUSTER_PORTS  nine ports: for each node, those for clients, peers and gossip
set -u
cd "$(dirname "$0")/.." || exit 1

dir=${CLUSTER_DIR:-.data}
read -ra ports <<<"${CLUSTER_PORTS:-4437 4438 4439 4447 4448 4449 4457 4458 4459}"
pids=()

fail() { echo "$*" >&2; exit 1; }
client_address() { echo "127.0.0.1:${ports[$1 * 3 - 3]}"; }
peer_address() { echo "127.0.0.1:${ports[$1 * 3 - 2]}"; }
gossip_address() { echo "127.0.0.1:${ports[$1 * 3 - 1]}"; }
url() { echo "http://$(client_address "$1")"; }
status() { curl -fs -m 2 "$(url "$1")/v1/cluster/status"; }

[ ${#ports[@]} = 9 ] || fail "CLUSTER_PORTS has ${#ports[@]} ports. Give three for each of the three nodes."
command -v curl >/dev/null || fail "curl is missing. Install it."
for n in 1 2 3; do
  if curl -s -m 2 -o /dev/null "$(url $n)/livez"; then
    fail "Node n$n cannot start, because another server uses $(url $n). Stop it or the earlier make cluster."
  fi
done

mkdir -p "$dir" || exit 1
trap 'trap "" INT TERM; echo "Stopping the nodes."; kill "${pids[@]}" 2>/dev/null; wait' EXIT
trap 'exit 0' INT TERM HUP
set -m # Ctrl-C must not also reach the nodes, because a second signal ends a node at once.
for n in 1 2 3; do
  bin/mainstem serve --node-id n$n --data-dir "$dir/n$n" --addr "$(client_address $n)" \
    --peer-addr "$(peer_address $n)" --gossip-addr "$(gossip_address $n)" --bootstrap-expect 3 --shutdown-timeout 8s \
    --join "$(gossip_address 1),$(gossip_address 2),$(gossip_address 3)" >"$dir/n$n.log" 2>&1 &
  pids[n]=$!
done
set +m

leader=
while [ -z "$leader" ]; do
  ((SECONDS < 120)) || fail "The nodes are not ready after two minutes. Read their logs in $dir."
  sleep 0.2
  ready=0
  for n in 1 2 3; do
    if ! kill -0 "${pids[n]}" 2>/dev/null; then
      fail "Node n$n cannot start. The end of $dir/n$n.log:"$'\n'"$(tail -n 5 "$dir/n$n.log")"$'\n'"If a port is in use, set CLUSTER_PORTS."
    fi
    if curl -fs -m 2 -o /dev/null "$(url $n)/readyz" && status $n | grep -q '"failure_tolerance": *1'; then
      ((++ready))
    fi
  done
  ((ready == 3)) || continue
  leader=$(status 1 | sed -n 's/.*"leader": *"n\([123]\)".*/\1/p')
done

urls=$(url $((leader % 3 + 1))),$(url $(((leader + 1) % 3 + 1))),$(url "$leader")
echo "Three nodes are ready. The leader is n$leader."
echo
for n in 1 2 3; do echo "  n$n  $(url $n)  process ${pids[n]}  log $dir/n$n.log"; done
cat <<END

The web console is at $(url $((leader % 3 + 1)))/ui/. The admin token is in $dir/n1/admin-token.

In a second terminal in this directory, show the status, create a stream and follow it:

  export DS_URL=$urls
  bin/mainstem cluster status
  bin/mainstem stream create demo --content-type json
  bin/mainstem stream tail demo --offset -1

In a third terminal in this directory, kill the leader and append. The message still arrives:

  export DS_URL=$urls
  kill -9 ${pids[leader]}
  bin/mainstem stream append demo '{"text":"Still here"}'

Ctrl-C stops the nodes. The data stays in $dir.
To start n$leader again, press Ctrl-C here and repeat make cluster.
END
wait 2>/dev/null
fail "All nodes have ended. Their logs are in $dir."
