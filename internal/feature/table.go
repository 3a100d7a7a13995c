package feature

// The changes of feature level 2.
const (
	// Before: a transient queue without consumers stays after its node's restart.
	// After: it expires unless a client uses it again.
	AbandonedQueuesExpire Gate = 2

	// Before: a quorum queue's single active consumer stays active until it ends.
	// After: it yields to a consumer of higher priority.
	ActiveConsumerYields Gate = 2

	// Before: a declare is checked without regard to the queue's type.
	// After: an argument that the type rejects is refused, and one that it ignores is not checked.
	ArgumentsByQueueType Gate = 2

	// Before: a durable auto-delete queue is deleted however its last consumer ends.
	// After: it stays if the broker ended the consumer.
	AutoDeleteSurvivesCrash Gate = 2

	// Before: a selector in a binding's arguments is ignored.
	// After: it filters the binding's messages.
	BindingSelectors Gate = 2

	// Before: closing a channel requeues its deliveries without counting a failure.
	// After: each counts as a failed delivery.
	CloseCountsAsFailure Gate = 2

	// Before: an unroutable dead letter is dropped, and the policy key dead-letter-strategy is
	// ignored.
	// After: the letter waits for a route if its queue's strategy is at-least-once.
	DeadLettersAwaitRoute Gate = 2

	// Before: only the exchange that a publish names can delay it.
	// After: every delayed exchange on the message's route does.
	DelaysAnywhereOnRoute Gate = 2

	// Before: the names of direct reply-to are ordinary queue names.
	// After: a declare of one only checks that the requester is there, and such queues are exempt
	// from policies and from the limit on queues.
	DirectReplyQueues Gate = 2

	// Before: the argument hash-property is refused.
	// After: an exchange can hash a property of the message.
	HashByProperty Gate = 2

	// Before: the state keeps a message's headers in case it is dead-lettered.
	// After: the leader reads them from the log after the message has died.
	LetterHeadersFromLog Gate = 2

	// Before: the exchange type x-local-random is refused.
	// After: it can be declared.
	LocalRandomExchange Gate = 2

	// Before: no global or vhost parameter can be set, and so no shovel or upstream.
	// After: parameters are stored.
	Parameters Gate = 2

	// Before: policies and permissions accept only the syntax of Go's regexp.
	// After: they also accept a subset of PCRE, such as lookahead.
	PCREPatterns Gate = 2

	// Before: a policy applies to every queue that its pattern matches.
	// After: it skips a queue whose type does not support one of its keys.
	PoliciesByQueueType Gate = 2

	// Before: a queue's argument wins unless the policy's number is lower.
	// After: the policy also wins for streams, and for a quorum queue's overflow and retry type.
	PolicyOverrulesArgument Gate = 2

	// Before: a purge leaves the messages that wait for a retry.
	// After: it drops them too.
	PurgeDelayed Gate = 2

	// Before: an exclusive consumer keeps others from a quorum queue.
	// After: a quorum queue ignores the flag.
	QuorumIgnoresExclusive Gate = 2

	// Before: a quorum queue without x-max-priority ignores priorities.
	// After: it delivers by priority.
	QuorumPriorities Gate = 2

	// Before: the policy keys delayed-retry-* are ignored, and a retry without a maximum delay
	// waits longer each time.
	// After: the keys take effect, and the maximum defaults to the minimum.
	RetryPolicies Gate = 2

	// Before: the queue type stream is refused, and the policy keys of streams are ignored.
	// After: streams can be declared.
	Streams Gate = 2

	// Before: no publish carries a trace context, and the policy key for tracing is ignored.
	// After: messages can be traced.
	Tracing Gate = 2

	// Before: a negative delivery limit wins over a positive one, as the lower number.
	// After: it means no limit, and so loses.
	UnlimitedDeliveryLimit Gate = 2

	// Before: the exchange type of federation's upstreams is refused.
	// After: it can be declared, and routes like a fanout.
	UpstreamExchange Gate = 2
)

// The changes of feature level 3.
const (
	// Before: a queue counts only the failed deliveries that it requeues.
	// After: it also counts releases and rejections, and the counts follow a dead letter.
	AcquiredCounts Gate = 3

	// Before: a single active consumer that was yielding to another stays idle when that one ends.
	// After: it receives messages again.
	ActiveConsumerResumes Gate = 3

	// Before: entry.LinkGuard and entry.LinkRegister are ignored.
	// After: automatic failover can be enabled, and stores its state with them.
	AutomaticFailover Gate = 3

	// Before: the broker publishes no events, log lines or firehose copies.
	// After: it creates their exchanges on demand, and publishes through a session that no limit
	// refuses.
	BrokerReports Gate = 3

	// Before: a session does not record its client's id.
	// After: it does, and AMQP 1.0 clients can use no-local and browse a queue.
	ClientIdentity Gate = 3

	// Before: a stream may start at any offset.
	// After: an offset that leaves no room for later ones is refused.
	InitialOffsetLimit Gate = 3

	// Before: a publish's request for order is ignored.
	// After: a refused ordered publish halts its channel, so that no later one overtakes it.
	OrderedPublishes Gate = 3

	// Before: every vhost parameter has the revision 0.
	// After: a changed parameter gets the vhost's highest revision.
	ParameterRevisions Gate = 3

	// Before: a policy's patterns may compile to any size.
	// After: a policy with too large a pattern is refused.
	PolicySizeLimits Gate = 3

	// Before: a session may hold any number of deliveries, consumers and transacted operations.
	// After: limits keep a detach, a resume or a commit within the work budget.
	SessionLimits Gate = 3

	// Before: the dead letters of one command are limited in number.
	// After: the copies that a message makes of itself by dead-lettering and delays are limited.
	SpreadLimit Gate = 3

	// Before: a restart matches every queue and exchange against the policies again.
	// After: their rows name their policies.
	StoredPolicyChoice Gate = 3

	// Before: a consumer's x-stream-* argument that has no effect is ignored.
	// After: it is refused.
	StreamConsumerArguments Gate = 3

	// Before: the fingerprint hashes all bytes of an open transaction at each change.
	// After: it keeps a running sum.
	SummedTransactionHash Gate = 3

	// Before: a command does all its work at once.
	// After: work over the budget is refused before it begins, or continues in later Ticks.
	WorkBudget Gate = 3
)

// The changes of feature level 4.
const (
	// Before: entry.Relax is ignored.
	// After: a group can have the durability class "confirmed".
	ConfirmedDurability Gate = 4

	// Before: the acknowledgement timeout is 30 minutes unless a queue or consumer has its own.
	// After: entry.ConsumerTimeout sets that default.
	ConsumerTimeoutSetting Gate = 4

	// Before: the deduplicating exchange type is refused, and the arguments and policy keys for
	// deduplication are ignored.
	// After: exchanges and queues deduplicate by a header.
	Deduplication Gate = 4

	// Before: every step of a connection's setup waits for the log.
	// After: a node can answer early from a preview of the state.
	Preview Gate = 4

	// Before: any client may publish to the event, log and firehose exchanges, and read their
	// queues.
	// After: only the broker publishes there, and barred users cannot read the reports.
	ProtectedReports Gate = 4

	// Before: all traffic is counted as AMQP.
	// After: entry.SetProtocol names a session's protocol.
	ProtocolCounters Gate = 4

	// Before: the commands of subscriber sessions are ignored, so MQTT clients cannot connect.
	// After: they are applied.
	Subscribers Gate = 4

	// Before: entry.VhostPlace and entry.CopyStep are ignored.
	// After: a vhost can move to other groups.
	VhostMoves Gate = 4
)

// The changes of feature level 5.
const (
	// Before: deleting a queue costs steps for each newer queue, ending a subscription for each other
	// one of its session, and ending or resuming a consumer for each other one of its queue.
	// After: all cost a fixed number of steps.
	CheapRemoval Gate = 5

	// Before: MQTT messages are matched and retained by their routing keys, and a topic has at most
	// 255 bytes.
	// After: they are matched and retained by their topics, which may have any length.
	ExactTopics Gate = 5

	// Before: a new queue is refused if its x-message-deduplication cannot take effect.
	// After: the queue is declared, and the argument is reported as ignored.
	IgnoredDeduplication Gate = 5

	// Before: entry.QuorumRules is ignored.
	// After: it restores the rules that quorum queues had before RabbitMQ 4.3.
	OlderQuorumRules Gate = 5

	// Before: in a new cluster with ProtectedReports, readers of reports need a tag by default.
	// After: read permission suffices in a new cluster, and an upgraded one keeps its default.
	PermittedReaders Gate = 5

	// Before: a new hashing exchange uses rendezvous hashing.
	// After: it maps keys to bindings as RabbitMQ does, and a copy of any hashing exchange keeps its
	// mapping.
	RabbitMQHashing Gate = 5

	// Before: entry.SubscriberSent is ignored, so every unsettled MQTT delivery may have been sent.
	// After: a subscriber session records which deliveries were sent, and with which options.
	RecordedAttempts Gate = 5

	// Before: no entry is relaxed while a named session is attached, and a possible loss flags all messages.
	// After: effects that must not be lost wait for an entry.SyncPoint, and a loss flags the queues' reserves.
	SyncPoints Gate = 5

	// Before: the argument x-message-group-key is stored and ignored.
	// After: a new queue with that argument has message groups.
	MessageGroups Gate = 5

	// Before: entry.Remove and entry.DelayEnd are unknown.
	// After: an operator can remove single messages, and cancel or release delayed ones.
	MessageRepair Gate = 5

	// Before: an acknowledgement timeout closes the channel, and x-consumer-timeout-action is ignored.
	// After: a timeout can requeue the consumer's deliveries and leave the channel open. The timeout of a
	// resumed consumer is always stored at once.
	ReleasingTimeouts Gate = 5

	// Before: a single active consumer that yields to a higher priority waits on when that consumer's
	// session is parked.
	// After: it gets deliveries again.
	YieldingEndsAtParking Gate = 5

	// Before: entry.RetainedDelete is unknown.
	// After: an operator can delete retained messages.
	RetainedDeletion Gate = 5

	// Before: a fenced cluster stays fenced.
	// After: entry.LinkRevive makes it serve again, and raises the level itself.
	Revive Gate = 5

	// Before: a Tick runs the timers of all vhosts in one order, and charges no vhost for them. A move of
	// a vhost sets the timer of each delayed message.
	// After: each vhost has a share of every Tick, and is charged for its background work. A move stops
	// and starts its delays all at once.
	SharedTicks Gate = 5

	// Before: a publish to more than about 40,000 queues is refused.
	// After: it is confirmed, and Ticks enqueue it in slices. Its routing may take further steps for the
	// vhost's subscriptions.
	SlicedFanOut Gate = 5

	// Before: a full queue of QoS 0 subscriptions drops messages, and entry.SubscriberSlow is ignored.
	// After: it drops them only if its client is slow or away, and otherwise slows its publishers down.
	StretchedQueues Gate = 5

	// Before: a user may have any share of a vhost's wills, retained messages and parked sessions.
	// After: wills and retained messages record their user, and entry.Quotas limits each user.
	UserQuotas Gate = 5

	// Before: entry.RestorePut is refused, and entry.RestorePart is ignored.
	// After: one vhost can be restored from a backup into a running cluster.
	VhostRestore Gate = 5
)

// The changes of feature level 6.
const (
	// Before: entry.Drain is ignored, and a switchover or a move pauses the consumers of all queues.
	// After: a node can pause the deliveries to its clients, and exclusive and non-durable auto-delete
	// queues deliver until just before the close.
	Drain Gate = 6

	// Before: a change of one vhost's link-confirm policy makes its whole group asynchronous, until a
	// standby has caught up.
	// After: the confirms of the group's other vhosts continue to wait.
	SharedGate Gate = 6

	// Before: a message group with several messages in flight is always refilled at its consumer.
	// After: it first drains after a requeue, behind a message that keeps failing, and for a consumer with
	// less work.
	DrainingGroups Gate = 6

	// Before: an acknowledgement timeout is never a failed delivery, so no delivery limit removes a message
	// on which its consumers hang.
	// After: a timeout that closes the channel counts like any other close.
	ClosingTimeoutsCount Gate = 6

	// Before: a checkpoint has a row for the routing key and the deaths of each message.
	// After: those of a backlog are stored in batches.
	BatchedAnnotations Gate = 6

	// Before: expiry, overflow and delays continue during an alarm, and overflow can make any number of
	// dead letters wait to be read.
	// After: they pause while their messages pile up.
	PausedGrowth Gate = 6

	// Before: a moved message's TTL starts again, and one that was published to its queue with the default
	// exchange is dead-lettered with the queue's name as its key.
	// After: it keeps its remaining lifetime and its key, and a consumer that moves messages learns the lifetime.
	UnchangedMoves Gate = 6

	// Before: a policy that gives a queue its first byte limit costs a step for each ready message.
	// After: it costs a fixed number of steps.
	CheapByteLimit Gate = 6

	// Before: a binding's selector costs as many steps as any other argument of its size.
	// After: the bind also pays for parsing it.
	ChargedSelectors Gate = 6

	// Before: a publisher's x-opt-delivery-time has no effect.
	// After: a quorum queue keeps the message until that time.
	ScheduledMessages Gate = 6

	// Before: the exchange type x-jms-topic is refused.
	// After: it routes by the selectors of RabbitMQ's JMS client.
	JMSTopicExchange Gate = 6

	// Before: a delivery to a subscriber session does not say when its message expires.
	// After: it does, so that a will's Message Expiry Interval counts down.
	SubscribersSeeExpiry Gate = 6

	// Before: entry.Unreadable is unknown, so a connection that ends at an unreadable message fails its deliveries.
	// After: they return to their queues without a failure.
	UnreadableDeliveries Gate = 6
)

// The changes of feature level 6 that concern named sessions.
const (
	// Before: entry.Abandoned is unknown, so a resume counts failed deliveries only if the client's
	// incarnation has changed.
	// After: without an incarnation, it counts them if the client's side ended the previous connection.
	AbandonedDeliveries Gate = 6

	// Before: a contended session loses its connection, and refuses every attach.
	// After: it keeps its connection, and refuses attaches only while it has one.
	ContendedSessionStays Gate = 6

	// Before: a policy that deduplicates by message id drops every publish with a known id.
	// After: it keeps a retry, and a publish with another destination or content.
	ExactResends Gate = 6

	// Before: a stream reader's position ends with its consumer.
	// After: a session that outlives a clean close keeps it for a later connection.
	StreamBookmarks Gate = 6

	// Before: entry.AttachExact is ignored, so a sidecar's connections are not protected.
	// After: a session can keep its channels and its effects, and continue exactly on another connection.
	ExactResume Gate = 6
)

// The changes of feature level 7 that concern standbys.
const (
	// Before: entry.ReplicationMode is ignored, and any policy of a higher priority displaces one with link-confirm.
	// After: the cluster has a replication mode, and only a policy with link-confirm changes a vhost's.
	ClusterReplicationMode Gate = 7

	// Before: every promotion makes the offsets of all streams jump.
	// After: they continue in the vhosts that have lost nothing.
	KeptOffsets Gate = 7
)

// The changes of feature level 7 that concern exact sessions.
const (
	// Before: entry.AttachLeased is ignored, so an exact session has one timer, and no name.
	// After: it can have a lease, credit, exact receipts and a name, and can repeat what a promotion has lost.
	LeasedSessions Gate = 7

	// Before: nothing tells a sidecar whether two sites belong together.
	// After: the system group has an id that a primary and its standbys share.
	DeploymentID Gate = 7
)

// The changes of feature level 7 that concern tracing.
const (
	// Before: a message that is published in a transaction is not traced.
	// After: it keeps its trace context until the commit, which reports its publish.
	TracedTransactions Gate = 7
)

// The changes of feature level 7 that concern migrations.
const (
	// Before: a migration's sessions count against its vhost's max-connections.
	// After: they neither count nor are refused.
	UnlimitedMigrations Gate = 7
)

// The changes of feature level 7 that concern timers.
const (
	// Before: stalls, outages, moves and blocked input count against clients, and a queue's expiry deletes overdue dead letters.
	// After: the timers that act against a client or a queue leave out the broker's own delays.
	FairTimers Gate = 7
)

// The changes of feature level 8 that concern full queues, unsent deliveries and unused queues.
const (
	// Before: if one queue rejects a message, no queue gets it.
	// After: the others get it, unless its publisher is told of the rejection.
	SparedSiblings Gate = 8

	// Before: a commit of AMQP 0-9-1 succeeds, and drops the messages that a full queue rejects.
	// After: it fails, and stores nothing.
	RefusedCommits Gate = 8

	// Before: a no-ack delivery is dropped when its channel ends.
	// After: it returns to its queue, unless it has reached the socket.
	UnsentDeliveriesReturn Gate = 8

	// Before: a transient queue without consumers expires a day after a node's restart.
	// After: it stays.
	UnusedQueuesStay Gate = 8

	// Before: the members of a shared subscription take turns, whatever the size of a message.
	// After: a member is passed over if the message exceeds its limit, and another's limit is higher.
	FittingMembers Gate = 8

	// Before: a get takes a message past a quorum queue's single active consumer.
	// After: it is refused while a consumer is active.
	OrderedGets Gate = 8
)

// The changes of feature level 8 that concern users.
const (
	// Before: a user whose password and tags are changed back cannot be told from an unchanged one.
	// After: a user records when they last changed.
	UserRevisions Gate = 8
)

// The changes of feature level 8 that concern standbys.
const (
	// Before: a cluster without a replication mode is asynchronous, unless failover is automatic.
	// After: entry.ReplicationMode can set core.DefaultMode, which is synchronous.
	SynchronousPairs Gate = 8
)

// The changes of feature level 8 that concern named sessions.
const (
	// Before: a session drops every publish with a known id or sequence number.
	// After: it drops one only if its checksum is also the same.
	ResendChecksums Gate = 8

	// Before: entry.SessionHandOver and entry.Revoked are unknown, so a named session stays with its user until it
	// ends, and a loss of access ends consumers as if their client had left.
	// After: a session can be taken from a user who has lost access, and given to another. Such a loss counts no
	// failed delivery, and deletes no durable auto-delete queue.
	SessionHandOver Gate = 8

	// Before: no entry.Attach has a Title.
	// After: a session keeps it, so that the message history can name a client that has gone.
	ConnectionTitles Gate = 8

	// Before: entry.KeepPieces is ignored, and a resume or a move drops the pieces of an exact session's incomplete message.
	// After: they stay, so that its client need not hold a large message whole.
	KeptPieces Gate = 8

	// Before: a session that only resends is not told of a full queue, and a refusal in its transaction fails the channel.
	// After: it is told of each publish that is not stored, and its later transactions still apply.
	CountedResends Gate = 8
)

// The changes of feature level 8 that concern RabbitMQ's switches, and restores.
const (
	// Before: entry.ClientRules is ignored.
	// After: it gives channels a default prefetch, and lets a classic declare match a quorum queue.
	ClientRules Gate = 8

	// Before: length limits and x-expires remove the messages of a restored vhost at once.
	// After: they leave the restored messages in place, also those that arrive from a delayed exchange.
	RestoredMessagesStay Gate = 8

	// Before: entry.RestoreReplace is refused.
	// After: a restored vhost takes the place of another, and the nodes learn a renamed vhost's confirm mode at once.
	RestoreInPlace Gate = 8
)

// The changes of feature level 8 that let teams share a cluster.
const (
	// Before: a vhost's bytes and rates have no limits, because older nodes would not keep to them.
	// After: they can be set.
	VhostBudgets Gate = 8

	// Before: the audit log stays in the nodes' files, because older nodes would read all its records at each change.
	// After: the system group has its changes too.
	ReplicatedAudit Gate = 8

	// Before: the plan of the backups has its S3 keys, because an older leader takes them from there.
	// After: it leaves out those that a declared deployment gives every node.
	DeclaredBackupKeys Gate = 8
)

// The changes of feature level 8 that concern operators' moves and removals.
const (
	// Before: a moved dead letter that returns to a queue in which it has died is dropped as a cycle.
	// After: a move ends a cycle, as a client's reject does.
	MovesEndCycles Gate = 8

	// Before: no command can take a dead letter that waits for its route.
	// After: entry.Move moves it, and entry.DelayEnd removes it.
	WaitingLetterRepair Gate = 8

	// Before: entry.Tally is unknown.
	// After: a vhost counts the messages of an operator's action across its requests.
	Tallies Gate = 8

	// Before: a stream reader's place belongs to its named session, and ends with that.
	// After: it is a position of the stream, which a client can also name. Its readers take turns.
	// A vhost with streams can move.
	StreamPositions Gate = 8
)

// The changes of feature level 8 that concern files of definitions.
const (
	// Before: an import accepts a policy with unknown keys, and an export does not mark it.
	// After: an import refuses it, unless an export has marked it as legacy.
	CheckedPolicyKeys Gate = 8
)

// The changes of feature level 8 that remove content.
const (
	// Before: entry.StreamTruncate is unknown, and no erasure is requested, because older nodes would ignore it.
	// After: both work.
	Erasure Gate = 8
)
