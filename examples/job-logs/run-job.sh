#!/usr/bin/env bash
# Usage: run-job.sh ID COMMAND...
set -o pipefail
log=jobs/$1
shift

mainstem stream create "$log" --content-type text/plain --ttl 7d -q || exit
{
  "$@" 2>&1
  status=$?
  printf '\n[exit status %d]\n' $status
  exit $status
} | mainstem stream append "$log" --content-type text/plain \
  --lines --lease "${LEASE:-30s}" -q
