// The keys that the forms offer, with their types. The server validates them.

/** @typedef {Record<string, import("./settings.js").Key>} Keys */

/** @type {Keys} the keys that are both queue arguments (with "x-") and policy keys */
const queueKeys = {
  "max-length": ["number", "Maximum number of ready messages."],
  "max-length-bytes": ["number", "Maximum total size of ready messages, in bytes."],
  "overflow": [["drop-head", "reject-publish", "reject-publish-dlx"], "What a full queue does with a new message."],
  "message-ttl": ["number", "Messages expire after this many milliseconds."],
  "expires": ["number", "The queue is deleted after it was unused for this many milliseconds."],
  "dead-letter-exchange": ["text", "Receives rejected, expired and dropped messages. Empty is the default exchange."],
  "dead-letter-routing-key": ["text", "Replaces the routing key of dead letters."],
  "dead-letter-strategy": [["at-most-once", "at-least-once"], "Quorum queues only."],
  "delivery-limit": ["number", "Redeliveries before a message is dead-lettered. Quorum queues only."],
  "consumer-timeout": ["number", "Milliseconds that a consumer has to acknowledge a delivery."],
  "consumer-timeout-action": [["close", "release"], "A timeout closes the consumer's channel, or only releases its messages."],
  "max-age": ["text", "Retention, such as 7D or 12h. Streams only."],
  "stream-max-segment-size-bytes": ["number", "Streams only."],
};

/** @type {Keys} */
export const queueArguments = {
  ...Object.fromEntries(Object.entries(queueKeys).map(([key, spec]) => ["x-" + key, spec])),
  "x-max-priority": ["number", "Enables priorities from 0 to this number."],
  "x-message-deduplication": ["boolean", "Drops a message if the queue has one with the same x-deduplication-header."],
  "x-message-group-key": ["text", "Keeps the messages of each key in order. The key is routing-key, group-id or header:NAME."],
  "x-message-group-in-flight": ["number", "Unacknowledged messages that a message group may have. The default is 1."],
  "x-single-active-consumer": ["boolean", "Only one consumer at a time receives messages."],
};

/** @type {Keys} */
export const exchangeArguments = {
  "alternate-exchange": ["text", "Receives the messages that this exchange cannot route."],
  "x-delayed-type": [["direct", "topic", "fanout", "headers"], "How an x-delayed-message exchange routes."],
  "x-cache-size": ["number", "Number of keys that an x-message-deduplication exchange remembers. Required for that type."],
  "x-cache-ttl": ["number", "Milliseconds for which an x-message-deduplication exchange remembers a key."],
};

/** @type {Keys} */
export const bindingArguments = {
  "x-match": [["all", "any", "all-with-x", "any-with-x"], "For headers exchanges: whether all or any of the other arguments must match."],
};

/** @type {Keys} */
export const operatorPolicyKeys = Object.fromEntries(
  ["max-length", "max-length-bytes", "overflow", "message-ttl", "expires", "delivery-limit"].map((key) => [key, queueKeys[key]]));

/** @type {Keys} */
export const policyKeys = {
  ...queueKeys,
  "alternate-exchange": exchangeArguments["alternate-exchange"],
  "x-message-deduplication": queueArguments["x-message-deduplication"],
  "x-cache-size": exchangeArguments["x-cache-size"],
  "x-cache-ttl": exchangeArguments["x-cache-ttl"],
  "federation-upstream": ["text", "Federates from the upstream with this name."],
  "federation-upstream-set": ["text", "Federates from a set of upstreams, or from all."],
  "link-confirm": [["sync", "bounded", "async"], "Whether confirms wait for the standby. Apply the policy to the vhost."],
  "link-max-lag": ["text", "Replication lag at which publishers wait, such as 5s."],
  "link-on-loss": ["text", "Without a standby: block, or degrade(30s)."],
  "session": [["connection-name", "client-id"], "Gives clients a resumable session. Apply the policy to connections."],
  "session-user": ["text", "Pattern for the users who get such a session."],
  "session-expiry": ["number", "Seconds that a session is kept without a connection."],
  "session-dedup": [["header", "message-id", "off"], "How duplicate publishes are detected."],
};

/** @type {Keys} */
export const messageProperties = {
  content_type: ["text", "Such as application/json."],
  message_id: ["text", ""],
  correlation_id: ["text", ""],
  reply_to: ["text", ""],
  type: ["text", ""],
  priority: ["number", "From 0 to 255."],
  expiration: ["text", "The message expires after this many milliseconds."],
};

/** @type {Keys} */
const bridgeOptions = {
  "ack-mode": [["on-confirm", "on-publish", "no-ack"], "Only on-confirm, the default, loses no messages."],
  "reconnect-delay": ["number", "Seconds before it reconnects. The default is 5."],
};

/** @type {Keys} */
export const shovelOptions = {
  ...bridgeOptions,
  "src-prefetch-count": ["number", "Maximum number of messages in flight. The default is 1000."],
  "src-delete-after": [["queue-length", "never"], "With queue-length the shovel deletes itself after it has moved the current backlog."],
  "dest-add-forward-headers": ["boolean", "Adds the header x-shovelled."],
};

/** @type {Keys} */
export const upstreamOptions = {
  "exchange": ["text", "The upstream exchange. By default it has the local name."],
  "queue": ["text", "The upstream queue. By default it has the local name."],
  "max-hops": ["number", "Maximum number of brokers that a message passes. The default is 1."],
  "prefetch-count": shovelOptions["src-prefetch-count"],
  "expires": ["number", "Milliseconds that the upstream keeps its queue for a disconnected link."],
  "message-ttl": ["number", "Milliseconds that the upstream keeps a message in that queue."],
  ...bridgeOptions,
};
