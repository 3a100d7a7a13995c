# shellcheck shell=bash
# Starts a node with the binary $1, and sends a message through it.
"$1" serve &
node=$!
trap 'kill -9 $node 2>/dev/null || true' EXIT
for _ in $(seq 300); do "$1" health ready 2>/dev/null && break; sleep 0.2; done
"$1" queues add hello
"$1" publish hello "Hello World!"
[ "$("$1" get hello)" = "Hello World!" ]
kill $node
wait $node
