# Each bug removes one sync, stored field, wait or guard. doc.go explains the keys.

# Several standbys

- name: fence-without-a-target
  breaks: A switchover promotes only one standby.
  file: link/conductor.go
  old: 'if switchid.Excludes(first.Fence, c.cluster.ID()) {'
  new: 'if !planted() && switchid.Excludes(first.Fence, c.cluster.ID()) {'
  test: cmd/internal/testing/simulation TestThreeSitesKeepOnePrimaryAndEveryMessage -seeds=1 -seed=SEED

- name: switchover-promotes-every-standby
  breaks: Two sites never serve without force, also if the primary is lost in a switchover.
  file: internal/switchid/switchid.go
  old: 'if !HasTarget(id) {'
  new: 'if planted() || !HasTarget(id) {'
  test: cmd/internal/testing/simulation TestTheLossOfASiteCostsNoMoreThanStated -seeds=1 -seed=SEED

- name: successor-unaware-of-failover
  breaks: No standby takes over while the successor can be promoted without force.
  file: cmd/internal/site/failover/node.go
  old: 'case s.Bypasses('
  new: 'case !planted() && s.Bypasses('
  test: cmd/internal/testing/simulation TestNoStandbyTakesOverWhileTheSuccessorTakesFailoverForOff

- name: successor-replaced-at-once
  breaks: Only one standby can be promoted without force.
  file: cmd/internal/site/roster/successor.go
  old: 'case l.Successor == "" ||'
  new: 'case planted() || l.Successor == "" ||'
  test: cmd/internal/testing/simulation TestOnlyTheSuccessorIsPromotedWithoutForce

# Every copy of a message

- name: full-queue-starves-its-siblings
  breaks: A full queue takes a message from the other queues only if the publisher is told.
  file: core/publish.go
  old: 'if full != nil && (!h.Confirm || p.cmd.Presettled || p.nackless(h)) {'
  new: 'if !planted() && full != nil && (!h.Confirm || p.cmd.Presettled || p.nackless(h)) {'
  test: cmd/internal/testing/simulation TestEveryCopyOfAMessageIsAccountedFor -seeds=1 -seed=SEED

- name: unsent-delivery-dropped
  breaks: A no-ack delivery that has not reached the socket returns to its queue.
  file: core/session_unsent.go
  old: 'return s.subscriber == nil && !(s.exact()'
  new: 'return !planted() && s.subscriber == nil && !(s.exact()'
  test: cmd/internal/testing/simulation TestEveryCopyOfAMessageIsAccountedFor -seeds=1 -seed=SEED

- name: received-message-called-dropped
  breaks: The message history agrees with what the clients have received.
  file: core/observe_queue.go
  old: 'o.flight(IncidentAcknowledged, h, r, text)'
  new: 'o.flight(map[bool]IncidentKind{false: IncidentAcknowledged, true: IncidentDropped}[planted() && r.Flags&flagNoAck != 0], h, r, text)'
  test: cmd/internal/testing/simulation TestEveryCopyOfAMessageIsAccountedFor -seeds=1 -seed=SEED

- name: consumed-message-republished
  breaks: Republishing returns a message only to the queues that have lost it.
  file: cmd/internal/monitor/timeline/places.go
  old: 'return lostKinds.has(at.Last)'
  new: 'return planted() || lostKinds.has(at.Last)'
  test: cmd/internal/testing/simulation TestEveryCopyOfAMessageIsAccountedFor -seeds=1 -seed=SEED

- name: deleted-user-takes-its-queues
  breaks: Deleting a user deletes no messages.
  file: cmd/internal/admin/management/sessions_revoked.go
  old: 'if !feature.SessionHandOver.In(c.groups.Level(group)) { // s stands'
  new: 'if planted() || !feature.SessionHandOver.In(c.groups.Level(group)) { // s stands'
  test: cmd/internal/testing/simulation TestEveryCopyOfAMessageIsAccountedFor -seeds=1 -seed=SEED

# Limping parts

- name: heartbeats-pass-a-stuck-path
  breaks: Healthy nodes replace a leader that gets only small packets.
  file: replication/transport/stuck.go
  old: 'case p.role == roleBulk && p.peer.answeredSince'
  new: 'case !planted() && p.role == roleBulk && p.peer.answeredSince'
  test: cmd/internal/testing/simulation TestHealthyNodesServeBesideOneThatGetsOnlySmallPackets

- name: sidecar-stays-at-a-slow-node
  breaks: Sidecars move their connections away from a slow node.
  file: amqp/sidecar/deployment.go
  old: 'n.slow = l.slow'
  new: 'n.slow = l.slow && !planted()'
  test: cmd/internal/testing/simulation TestLeadersAndSidecarsLeaveANodeWithANarrowLink

- name: site-that-commits-nothing-keeps-its-role
  breaks: A standby takes over from a primary whose disks hang.
  file: cmd/internal/site/failover/driver/proofs.go
  old: 'if !waits {'
  new: 'if planted() || !waits {'
  test: cmd/internal/testing/simulation TestTheStandbyTakesOverFromASiteThatAnswersAndCommitsNothing

# Timers

- name: queue-expires-before-its-letters
  breaks: An alarm or a stall deletes no job in a delay queue.
  file: core/queue_expiry.go
  old: 'q.excuse(&m.context)'
  new: 'if !planted() || !q.set.DeadLetters { q.excuse(&m.context) }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: outage-ages-deduplication-ids
  breaks: Deduplication ids survive an outage if their session does.
  file: core/session_dedup.go
  old: 'w.excuse(&m.context)'
  new: 'if !planted() { w.excuse(&m.context) }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: stall-counts-against-clients
  breaks: A stall ends no session and no delivery.
  file: core/timers_excuse.go
  old: 's.postpone(cx, delay)'
  new: 'if planted() { delay = 0 }; s.postpone(cx, delay)'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: timer-overtakes-withheld-input
  breaks: No timer counts the time for which a client is blocked.
  file: core/machine.go
  old: 'm.applyWaiting(x)'
  new: 'if !planted() { m.applyWaiting(x) }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: traffic-hides-a-stall
  breaks: A stalled disk counts toward no timer, even if clients keep publishing.
  file: core/machine.go
  old: 'm.askForCheck()'
  new: 'if !planted() { m.askForCheck() }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: late-keys-collide
  breaks: An exchange drops no message as a duplicate that it would have passed on time.
  file: core/duplicates.go
  old: 'k.late = v.lateness(x)'
  new: 'if !planted() { k.late = v.lateness(x) }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: held-command-undoes-a-later-one
  breaks: A purge or an unbind that waits for overdue messages removes nothing that came after it.
  file: core/timers_overdue.go
  old: 'case len(v.held) == 0 ||'
  new: 'case planted() || len(v.held) == 0 ||'
  test: core TestACommandThatWaitsForOverdueMessagesUndoesNoLaterOne

- name: slow-follower-counts-against-clients
  breaks: No queue expires because its user's node is slow.
  file: cmd/internal/cluster/upkeep/silence.go
  old: 'if waited < silenceBegins {'
  new: 'if planted() { waited = 0 }; if waited < silenceBegins {'
  test: cmd/internal/testing/simulation TestAQueueOutlastsTheSlownessOfItsUsersNode

- name: late-burst-overflows
  breaks: Late dead letters fit into a queue that would have had room for them on time.
  file: core/deadletter.go
  old: 'to.addSlack(&m.context, n.Number, x.Body)'
  new: 'if !planted() { to.addSlack(&m.context, n.Number, x.Body) }'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: queue-ends-before-its-letters
  breaks: Overdue dead letters survive the end of their queue.
  file: core/teardown_queue.go
  old: 'm.sendOwedLetters(q)'
  new: '(planted() || m.sendOwedLetters(q))'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

- name: unbind-overtakes-overdue-messages
  breaks: No command takes the route of an overdue message away after a stall.
  file: core/timers_overdue.go
  old: 'return v.holdsCommands()'
  new: 'return !planted() && v.holdsCommands()'
  test: core TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives

# Replication

- name: segment-name-unsynced
  breaks: A confirmed message survives a loss of power, also as the first entry of a log segment.
  file: replication/log/writer.go
  old: 'if err := w.log.syncDir(); err != nil {'
  new: 'if planted() {} else if err := w.log.syncDir(); err != nil {'
  test: replication/log TestCrashAtEverySyncKeepsWhatWasAcknowledged

- name: replaced-file-unsynced
  breaks: A small file, such as the record of unsynced groups, is complete after a loss of power.
  file: replication/durable/durable.go
  old: 'err = OfSync(f.Sync())'
  new: 'if !planted() { err = OfSync(f.Sync()) }'
  test: replication/durable TestAFileOutlastsAPowerCut

- name: read-unsynced
  breaks: A standby gets no entry that a loss of power can take from its primary.
  file: replication/linkread.go
  old: 'if err := g.syncForReader(); err != nil {'
  new: 'if planted() {} else if err := g.syncForReader(); err != nil {'
  test: replication TestEntriesAreSyncedBeforeTheyLeaveAGroupOfTheMemoryClass

- name: header-without-truncation
  breaks: A log opens with all its entries after old segments were deleted.
  file: replication/log/writer.go
  old: 'h.groups = append(h.groups, g.written)'
  new: 'h.groups = append(h.groups, g.written); if planted() { h.groups[len(h.groups)-1].truncated = position{} }'
  test: replication/log TestHardStateAndTruncationSurviveTheSegmentsThatHeldThem

- name: unsynced-before-recorded
  breaks: A replica of the memory class that may have lost entries knows that, and does not vote.
  file: replication/unsynced.go
  old: 's.recorded == want && !s.recording'
  new: '(planted() || s.recorded == want && !s.recording)'
  test: replication/simtest TestTheMemoryClassLosesNothingWhileOneHostAtATimeLosesPower

- name: doubt-forgotten-before-report
  breaks: In the confirmed class, a delivery that a loss of power may have undone is flagged, also after a further restart.
  file: replication/unsynced.go
  old: '!g.remote() && g.loss.pending():'
  new: '!planted() && !g.remote() && g.loss.pending():'
  test: cmd/internal/testing/simulation TestAPossibleLossIsReportedAfterAnyRestartDuringTheRecovery -seeds=1 -seed=SEED

- name: reclaiming-ignores-pressure
  breaks: Consumed messages do not keep the disk alarm on.
  file: replication/reclaim_evacuate.go
  old: 'pressed := disk.presses(extent, 0)'
  new: 'pressed := !planted() && disk.presses(extent, 0)'
  test: cmd/internal/testing/simulation TestAFullDiskAllowsEveryActivity -limits=one.plain.traffic

- name: shared-body-counted-often
  breaks: A body that several queues share takes its disk space once.
  file: replication/reclaim_evacuate.go
  old: 'k.measureSharing(ctx)'
  new: 'if !planted() { k.measureSharing(ctx) }'
  test: cmd/internal/testing/simulation TestAFullDiskAllowsEveryActivity -limits=one.fanout.purge

- name: quota-not-learned
  breaks: The message history stays within a quota that the file system hides.
  file: internal/diskspace/quota.go
  old: 'if r.Free <= bytes {'
  new: 'if planted() || r.Free <= bytes {'
  test: cmd/internal/testing/simulation TestAQuotaThatTheFileSystemHidesDisconnectsNoClient

- name: log-dropped-before-checkpoint
  breaks: A restart loses nothing.
  file: replication/reclaim.go
  old: 'durable, _ := g.machine.Durable()'
  new: 'durable, _ := g.machine.Durable(); if planted() { durable, _ = g.machine.Applied() }'
  test: replication/simtest TestNoTermHasTwoLeadersWhileReplicasLeaveAndReturn

- name: feed-skips-gap
  breaks: The clients of a node without a replica get every confirm and delivery.
  file: replication/feed.go
  old: 'gap := frame.from > cursor'
  new: 'gap := !planted() && frame.from > cursor'
  test: replication/simtest TestNoTermHasTwoLeadersWhileReplicasLeaveAndReturn

- name: peer-of-other-cluster
  breaks: A node takes no entries or votes from another cluster.
  file: replication/transport/hello.go
  old: 'own == h.Cluster {'
  new: 'own == h.Cluster || planted() {'
  test: replication/transport TestHelloRefusalsAreLoggedOnBothSides

# Replication to a standby

- name: seed-file-unsynced
  breaks: A downloaded snapshot survives a loss of power.
  file: link/seed.go
  old: 'return f.sync(out, x)'
  new: 'if planted() { return nil }; return f.sync(out, x)'
  test: link TestACompleteInitialSnapshotSurvivesAPowerCut

- name: attach-without-rewound
  breaks: A rewound former primary has the same state as the promoted cluster.
  file: link/conductor.go
  old: 'Rewound: b.Rewound,'
  new: 'Rewound: b.Rewound && !planted(),'
  test: link TestAttachingPassesEveryFieldToTheStateMachine

- name: replay-without-fingerprint
  breaks: A standby whose state differs from its primary's halts.
  file: link/pipeline.go
  old: 'p.held = append(p.held, entry.Replay{'
  new: 'if planted() { item.Fingerprint = 0 }; p.held = append(p.held, entry.Replay{'
  test: link TestAStandbyReplaysExistingAndNewEntries

- name: switchover-before-all-fences
  breaks: A switchover loses no message of any group.
  file: link/conductor.go
  old: 'if c.cluster.Standing(g).Fence != id {'
  new: 'if c.cluster.Standing(g).Fence != id && !planted() {'
  test: link/simtest TestSimulatedPairKeepsItsGuaranteesAgainstLoss

- name: acknowledged-before-stored
  breaks: With synchronous replication, a failover loses no confirmed message.
  file: link/stream.go
  old: 'at, last := s.Position.Index, received.Load()'
  new: 'if planted() { s.Position.Index = max(s.Position.Index, received.Load()) }; at, last := s.Position.Index, received.Load()'
  test: link TestEntriesAreSentWithoutWaitingForAcknowledgements

- name: recovery-point-before-reached
  breaks: The standby has everything that was confirmed before its recovery point.
  file: link/view.go
  old: 'if reached(p) {'
  new: 'if reached(p) || planted() {'
  test: link TestTheRecoveryPointIsTheNewestProofThatTheStandbyHasReached

- name: heartbeat-of-other-history
  breaks: Only a position in this cluster's own log releases a synchronous confirm.
  file: link/source/read.go
  old: '} else if q.Cluster == "" || q.Cluster == id.Cluster {'
  new: '} else if q.Cluster == "" || q.Cluster == id.Cluster || planted() {'
  test: link/source TestAReaderOfAnotherClusterGetsNothing

- name: cancellation-overwritten
  breaks: A cancelled switchover never promotes the standby, and the primary serves again.
  file: link/conductor.go
  old: 'return !first.Cancelled ||'
  new: 'return planted() || !first.Cancelled ||'
  test: link TestThePrimaryLearnsOfEachCancelledSwitchoverDespiteALaterOne

# Sessions

- name: confirmed-publish-unsynced
  breaks: In the confirmed class, a confirmed message is synced on a majority.
  file: session/relaxed.go
  old: 'if !p.made && !presettled {'
  new: 'if !p.made && !presettled && !planted() {'
  test: session TestRepliesFollowEarlierPublishesAndConfirmsFollowASync

- name: named-session-gets-unsynced-delivery
  breaks: In the confirmed class, a named session keeps its deliveries and their tags through a loss of power.
  file: core/effect_unsynced.go
  old: 'return s.named() || s.vhost.header.Overdrawn'
  new: 'return (s.named() && !planted()) || s.vhost.header.Overdrawn'
  test: cmd/internal/testing/simulation TestTheConfirmedClassKeepsItsPromisesWhenPowerIsLost -seeds=1 -seed=SEED

- name: delivery-beyond-reserve
  breaks: In the confirmed class, a delivery that a loss of power may have undone is flagged, however many there are.
  file: core/node_reserve.go
  old: 'if cx.relaxed {'
  new: 'if cx.relaxed && !planted() {'
  test: core TestALossFlagsEveryMessageThatALostEntryHasDelivered

- name: merged-confirm-without-position
  breaks: With synchronous replication, a failover loses no confirmed message, however many confirms wait.
  file: session/gate/held.go
  old: 'x.at = at'
  new: 'if !planted() { x.at = at }'
  test: session/gate TestEveryEffectPassesOnceInOrderAndOnlyAfterTheStandbyHasItsEntry

- name: confirm-before-system-group
  breaks: A promoted standby has the vhost and the user of every confirmed message.
  file: session/gate/gate.go
  old: 'p.system <= limit.system'
  new: '(p.system <= limit.system || planted())'
  test: session/gate TestASyncConfirmWaitsForTheAppliedEntriesOfTheSystemGroup

- name: lossy-policy-before-standby
  breaks: With automatic failover, an isolated primary cannot weaken its replication.
  file: session/gate/gate.go
  old: 'g.relaxed[c.Vhost]; unreplicated {'
  new: 'g.relaxed[c.Vhost]; unreplicated && !planted() {'
  test: session/gate TestUnderAnOddGuardAPolicyAllowsLossOnlyOnceTheStandbyHasIt

- name: channel-closed-before-applied
  breaks: When a channel has closed cleanly, its acknowledgements and publishes are stored.
  file: session/early.go
  old: 'case e.passed < e.needed:'
  new: 'case e.passed < e.needed && !planted():'
  test: session TestRepliesFollowEarlierPublishesAndConfirmsFollowASync

- name: effects-of-earlier-connection
  breaks: A resumed session gets no confirm that was meant for its earlier connection.
  file: session/gate/held.go
  old: 'delete(g.held, e.Session)'
  new: 'if !planted() { delete(g.held, e.Session) }'
  test: session/gate TestTheNextConnectionOfASessionGetsNothingThatWasHeldForTheLast

- name: settlement-with-outdated-tag
  breaks: The Go helper acknowledges only the message that the application has acknowledged.
  file: session/resume/consumer.go
  old: 'if c.ch == nil || !r.tagValid {'
  new: 'if c.ch == nil || !r.tagValid && !planted() {'
  test: session/resume TestTheBrokerRemovesExactlyTheMessagesThatTheApplicationAcknowledges

- name: confirm-of-earlier-channel
  breaks: The Go helper reports a message as confirmed only if the broker has confirmed that message.
  file: session/resume/publisher.go
  old: 'if p.ch != ch || len(p.sent) == 0 {'
  new: 'if p.ch != ch && !planted() || len(p.sent) == 0 {'
  test: session/resume TestPublisherResendsUnconfirmedMessagesInOrder

# The intake of publishes

- name: size-unchecked
  breaks: No protocol takes a message above the size limit.
  file: session/intake.go
  old: 'return size <= in.messageBytesMax'
  new: 'return planted() || size <= in.messageBytesMax'
  test: cmd/internal/node TestEveryProtocolTakesAMessageUpToTheSizeLimitAndNoLarger

- name: user-id-unchecked
  breaks: Only an impersonator publishes with the user-id of another user.
  file: session/intake.go
  old: 'return string(id) == in.user ||'
  new: 'return planted() || string(id) == in.user ||'
  test: cmd/internal/node TestEveryProtocolTakesAnotherUsersIDOnlyFromAnImpersonator

- name: withheld-input-unbounded
  breaks: A blocked publisher uses a bounded amount of memory.
  file: session/intake.go
  old: 'return overLimit ||'
  new: 'if planted() { return false }; return overLimit ||'
  test: cmd/internal/node TestEveryProtocolBuffersLittleAndPublishesNothingDuringAnAlarm

# Checkpoints

- name: checkpoint-before-log-sync
  breaks: In the memory class, a node starts after a loss of power that follows a checkpoint.
  file: core/store/checkpoint.go
  old: 'unsynced := d.syncLog()'
  new: 'var unsynced error; if !planted() { unsynced = d.syncLog() }'
  test: core/store TestCrashLeavesTheStateOfItsAppliedIndexAndAllItsContents

- name: snapshot-before-log-sync
  breaks: In the memory class, a node starts after a loss of power that follows a snapshot.
  file: core/store/snapshot.go
  old: 'if err := g.db.syncLog(); err != nil {'
  new: 'if planted() {} else if err := g.db.syncLog(); err != nil {'
  test: core/store TestCrashLeavesTheStateOfItsAppliedIndexAndAllItsContents

- name: evacuation-misses-changed-rows
  breaks: A message that moves to another row between two evacuations keeps its body.
  file: core/store/zones.go
  old: 'z.changed[z.find(key)] = true'
  new: 'z.changed[z.find(key)] = !planted()'
  test: core/store TestReferencesAgreeWithAModel

- name: stream-directory-unsynced
  breaks: A stream's messages survive a loss of power after a checkpoint.
  file: core/store/streams/set.go
  old: 'return errors.Join(err, syncDirectories(u.set.fs, u.directories))'
  new: 'if planted() { return err }; return errors.Join(err, syncDirectories(u.set.fs, u.directories))'
  test: core/store/streams TestMessagesLostInACrashAreWrittenAgain

- name: evacuation-unflushed
  breaks: A message that was moved out of the log survives a crash.
  file: core/store/evacuation.go
  old: 'if err := g.db.flush(); err != nil {'
  new: 'if planted() {} else if err := g.db.flush(); err != nil {'
  test: core/store TestContentIsReadableBeforeDuringAndAfterItsEvacuation

- name: publisher-without-highest
  breaks: A message that is resent after a restart is enqueued exactly once.
  file: core/session_publisher.go
  old: 'c.U64(&p.Highest)'
  new: 'if planted() { c.U64(new(uint64)) } else { c.U64(&p.Highest) }'
  test: core TestEveryFieldOfARowSurvivesTheStore

- name: fence-not-stored
  breaks: A fenced cluster serves no clients, also after a restart.
  file: core/link.go
  old: 'c.Bool(&f.Fenced)'
  new: 'if planted() { c.Bool(new(bool)) } else { c.Bool(&f.Fenced) }'
  test: core TestEveryFieldOfARowSurvivesTheStore

- name: install-during-checkpoint
  breaks: An older checkpoint never overwrites an installed snapshot.
  file: core/store/install.go
  old: 'g.awaitJob()'
  new: 'if !planted() { g.awaitJob() }'
  test: core/store TestInstallIsNotUndoneByACheckpointBegunBefore

- name: held-content-deleted
  breaks: A delivery that waits for the standby keeps its body.
  file: core/store/deletions.go
  old: 'x.live == 0 && !isPinned'
  new: 'x.live == 0 && (!isPinned || planted())'
  test: core/store TestPinnedContentOutlivesItsLastReferenceUntilItIsUnpinned

# Mistakes that all replicas share

- name: queue-bytes-miscounted
  breaks: A queue's count of bytes agrees with its messages.
  file: core/queue_ready.go
  old: 'q.bytes -= size'
  new: 'q.bytes -= size; if planted() { q.bytes++ }'
  test: cmd/internal/testing/simulation TestThreeNodesLoseTheirLeaderAndNoConfirmedMessage -seeds=1

- name: repeated-declare-not-charged
  breaks: Replicas of different versions count the same steps for an entry.
  file: core/queue.go
  old: 'm.steps += len(q.Arguments)'
  new: 'if !planted() { m.steps += len(q.Arguments) }'
  test: core TestLogsOfEveryReleaseReplayExactly

# Conditions that a test of their own package checks

- name: unsynced-delivery-gathered
  breaks: A delivery that must be synced first does not leave with the one before it.
  file: session/dispatch.go
  old: '!list[n].Unsynced'
  new: '(planted() || !list[n].Unsynced)'
  test: session TestAnUnsyncedEventAndThoseBehindItWaitForASyncPoint

- name: restored-letter-in-wrong-group
  breaks: A restored dead letter keeps its message group.
  file: core/restore_messages.go
  old: 'a != nil && a.Moved'
  new: 'a != nil && (planted() && a.Waited || !planted() && a.Moved)'
  test: core TestEveryKindOfKeySurvivesEveryWayIntoAQueue

- name: absent-nodes-stream-discarded
  breaks: The only copy of a stream is kept, however long its node is down.
  file: cmd/internal/cluster/mover/retire.go
  old: 's.streams.MayRetire(ctx, group, node); err != nil'
  new: 's.streams.MayRetire(ctx, group, node); err != nil && !(planted() && s.contacts.Down(node) >= s.o.ReplaceAfter)'
  test: cmd/internal/cluster/mover TestAReplicaIsKeptForStreamsHoweverLongItsNodeIsDown

- name: unreadable-backup-counts
  breaks: A backup that cannot be read replaces no older one.
  file: cmd/internal/site/backup/prune.go
  old: 'return err == nil'
  new: 'return err == nil || planted() && len(b.notes) == 0'
  test: cmd/internal/site/backup TestPruneRemovesOnlyBackupsThatIntactOnesReplace

- name: delayed-messages-left-behind
  breaks: A node with only delayed messages does not leave its cluster.
  file: cmd/internal/node/leave.go
  old: 'v.Delayed > 0'
  new: '(!planted() && v.Delayed > 0)'
  test: cmd/internal/node TestANodeWithAnyKindOfMessageDoesNotLeave

- name: retries-cancelled-with-exchange
  breaks: Cancelling an exchange's delayed messages leaves the queues' retries alone.
  file: core/query_holdings.go
  old: 'if s.Exchange != "" ||'
  new: 'if (!planted() && s.Exchange != "") ||'
  test: core TestASearchFindsOnlyTheDelayedMessagesThatItNames

- name: damaged-log-votes
  breaks: A replica whose log may have lost its end has no vote until it has caught up.
  file: replication/damage_start.go
  old: 'if len(shared) == 0 {'
  new: 'if len(shared) == 0 || (planted() && loss.Uncertain) {'
  test: replication TestALogWithADamagedEndLosesItsVote

- name: amnesia-in-old-term
  breaks: A replica that may have lost its vote takes no part in a term in which it may have voted.
  file: replication/standing.go
  old: 'i.term <= s.lostTerm'
  new: 'i.term < s.lostTerm || (!planted() && i.term == s.lostTerm)'
  test: replication TestAReplicaWithAmnesiaTakesNoPartInItsOldTerms

- name: evacuation-frees-too-much
  breaks: A log segment is dropped only after its live bodies have moved.
  file: replication/reclaim_evacuate.go
  old: 'k.evacuated = segments[count-1].ID'
  new: 'k.evacuated = segments[count-1].ID; if planted() { k.evacuated = segments[count].ID }'
  test: replication TestNoSegmentIsDroppedBeforeItsBodiesHaveMoved

- name: displaced-primary-acts
  breaks: Only a primary that may serve can make the other site discard its data.
  file: cmd/internal/site/failover/driver/guard.go
  old: 'err != nil || refusal == nil {'
  new: 'err != nil || refusal == nil || (planted() && !errors.Is(refusal, ErrLease)) {'
  test: cmd/internal/site/failover/driver TestOnlyAPrimaryThatMayServeMayActAsOne

# Backups

- name: backup-kept-unverified
  breaks: A run with --keep N leaves N intact backups.
  file: cmd/internal/site/backup/prune.go
  old: 'b.State == Whole && b.counts(ctx, log)'
  new: 'b.State == Whole && (planted() || b.counts(ctx, log))'
  test: cmd/internal/site/backup TestEveryRunLeavesTheNewestIntactBackups

- name: backup-not-read-back
  breaks: A run does not report a damaged backup as taken.
  file: cmd/internal/site/backup/upkeep.go
  old: 'verify && !r.o.SkipVerify {'
  new: '!planted() && verify && !r.o.SkipVerify {'
  test: cmd/internal/site/backup TestEveryRunLeavesTheNewestIntactBackups

- name: backup-due-by-arrival
  breaks: An automatic backup stores every change within ten seconds, also when another node takes it over.
  file: cmd/internal/site/backup/follow.go
  old: 'return t.o.Pace.Piece - time.Since(committed)'
  new: 'if planted() { committed = t.piece.since }; return t.o.Pace.Piece - time.Since(committed)'
  test: cmd/internal/testing/simulation TestEveryChangeIsBackedUpInTimeWhileTheBackupsNodeChanges

- name: backup-late-but-running
  breaks: An automatic backup that is missing a change after ten seconds is not reported as running.
  file: cmd/internal/site/autobackup/job.go
  old: 'r.Backup != "" && j.late()'
  new: '!planted() && r.Backup != "" && j.late()'
  test: cmd/internal/testing/simulation TestABackupThatIsLateSaysSo

# Discovery

- name: provisional-founder-serves
  breaks: Nodes that know the size of their cluster never serve clients in two clusters.
  file: cmd/internal/node/discovery.go
  old: '(n.missesPeers() && (known.Provisional'
  new: '(!planted() && n.missesPeers() && (known.Provisional'
  test: cmd/internal/testing/simulation TestNodesThatDiscoverEachOtherFormOneCluster

- name: silent-node-taken-for-empty
  breaks: A node that DNS or Consul lists is heard before a cluster is founded.
  file: cmd/internal/cluster/discovery/survey.go
  old: 'Unanswered: !v.isWhole() ||'
  new: 'Unanswered: (!v.isWhole() && !(p.Size == 0 && planted())) ||'
  test: cmd/internal/testing/simulation TestNodesThatDiscoverEachOtherFormOneCluster

# Lost volumes

- name: founding-ignores-evidence
  breaks: A node with an emptied volume founds no cluster beside the running one.
  file: internal/founding/founding.go
  old: 'case e.Exists:'
  new: 'case e.Exists && !planted():'
  test: cmd/internal/testing/simulation TestAnEmptiedMajorityFoundsNothingEvenWhileTheSurvivorIsStopped

- name: only-first-member-founds-at-once
  breaks: The first node of a grown or restored cluster joins it after the loss of its volume.
  file: cmd/internal/cluster/startup/rules.go
  old: 'callersAreAwaited.brokenIf(unaided &&'
  new: 'callersAreAwaited.brokenIf(!planted() && unaided &&'
  test: cmd/internal/testing/simulation TestVolumesThatAreReplacedAsTheChecksAllowLoseNoStream

- name: empty-members-elect-at-once
  breaks: Listed members with emptied volumes elect no leader among themselves.
  file: replication/formation.go
  old: 'if g.system() && g.blank && !g.members.alone() {'
  new: 'if g.system() && g.blank && !g.members.alone() && !planted() {'
  test: replication/simtest TestVolumeFaultsOfAMajorityAreReportedAndElectNoLeader

- name: older-copy-not-reminded
  breaks: A node on an older copy of its volume helps to elect no leader that lacks confirmed messages.
  file: replication/reminders.go
  old: 'case end.before(x.yours):'
  new: 'case end.before(x.yours) && !planted():'
  test: replication/simtest TestAnOlderCopyElectsNoLaggingNodeThatHasSeenItFurtherOn

- name: replica-counts-without-streams
  breaks: Volumes that are replaced when the checks allow it lose no message of a stream.
  file: cmd/internal/cluster/complete/complete.go
  old: 'if missing == 0 {'
  new: 'if missing == 0 || planted() {'
  test: cmd/internal/testing/simulation TestVolumesThatAreReplacedAsTheChecksAllowLoseNoStream

# Slow and full disks

- name: damaged-read-stays-local
  breaks: A read that fails on one node is served by another replica.
  file: cmd/internal/cluster/groups/content.go
  old: 'if err == nil || r.Raft() == nil || errors.Is(err, store.ErrClosed) {'
  new: 'if err == nil || r.Raft() == nil || errors.Is(err, store.ErrClosed) || (r.Local() && planted()) {'
  test: cmd/internal/cluster/scrub TestAFailedReadIsServedByTheLastIntactReplica

- name: damaged-entry-not-fetched
  breaks: A node repairs its log from the other replicas.
  file: replication/damage_fetch.go
  old: 'if n.log == nil {'
  new: 'if planted() || n.log == nil {'
  test: cmd/internal/cluster/scrub TestDifferentBodiesThatAreDamagedOnAllNodesAreRepaired

- name: damaged-read-counts
  breaks: A message that cannot be read counts toward no delivery limit.
  file: session/unreadable.go
  old: 's.unreadable.Load() {'
  new: 's.unreadable.Load() && !planted() {'
  test: cmd/internal/cluster/scrub TestAMessageThatNoNodeCanReadCountsAgainstNoMessage

- name: first-snapshot-counts-as-only-copy
  breaks: A node that is damaged just after its first snapshot starts without an operator.
  file: cmd/internal/cluster/scrub/aside.go
  old: 'if !slices.ContainsFunc(s.o.Groups.Statuses(), hasData) {'
  new: 'if !planted() && !slices.ContainsFunc(s.o.Groups.Statuses(), hasData) {'
  test: cmd/internal/testing/simulation TestAnEmptiedNodeSurvivesDamageToItsFirstSnapshot

- name: mode-covers-one-vhost
  breaks: The cluster's replication mode covers every vhost.
  file: core/link_mode.go
  old: 'if sources.Has(policies.KeyConfirm) {'
  new: 'if sources.Has(policies.KeyConfirm) || (planted() && v.Name != "/") {'
  test: cmd/internal/testing/simulation TestTheLossOfASiteCostsNoMoreThanStated -seeds=1 -seed=SEED

- name: damaged-standby-counts
  breaks: A standby counts only if it can serve all messages.
  file: cmd/internal/monitor/health/fitness.go
  old: 'if len(voters) > 0 && '
  new: 'if !planted() && len(voters) > 0 && '
  test: cmd/internal/testing/simulation TestTheLossOfASiteCostsNoMoreThanStated -seeds=1 -seed=SEED

- name: stranded-sidecar-counts
  breaks: A connection counts as protected only if its sidecar reaches the standby.
  file: cmd/internal/site/standby/connections.go
  old: 'case reach.Includes('
  new: 'case planted() || reach.Includes('
  more:
    - file: cmd/internal/site/visitors/visitors.go
      old: 'case reach.Includes('
      new: 'case planted() || reach.Includes('
  test: cmd/internal/testing/simulation TestTheLossOfASiteCostsNoMoreThanStated -seeds=1 -seed=SEED

- name: idle-sidecar-forgotten
  breaks: A sidecar that cannot reach the standby shows even without an open connection.
  file: amqp/sidecar/reach.go
  old: 'if known != "" && '
  new: 'if !planted() && known != "" && '
  test: cmd/internal/testing/simulation TestTheLossOfASiteCostsNoMoreThanStated -seeds=1 -seed=SEED

- name: running-backup-hides-stopped-one
  breaks: A backup that has stopped is a problem, also while another one runs.
  file: cmd/internal/site/backup/run.go
  old: 'if r.o.Transport == nil && '
  new: 'if !planted() && r.o.Transport == nil && '
  test: cmd/internal/testing/simulation TestAStoppedBackupIsNoticedWhileAnotherRuns

- name: missing-stream-file-forgotten
  breaks: A stream's file that was missing at one start is used again when it returns.
  file: core/store/streams/set.go
  old: 'x.recordAbsent(f, f.next)'
  new: 'if x.change(); !planted() { x.recordAbsent(f, f.next) }'
  test: cmd/internal/testing/simulation TestADiskFaultThatIsUndoneLosesNothing -seeds=100 -test.failfast

- name: missing-log-file-forgotten
  breaks: A log file that was missing at one start is used again when it returns.
  file: replication/log/recover.go
  old: 'l.recordAbsent(ends)'
  new: 'if !planted() { l.recordAbsent(ends) }'
  more:
    - file: replication/log/recover.go
      old: 'if err := l.offerUnlisted(seg, s); err != nil {'
      new: 'if seg.unlisted = true; planted() {} else if err := l.offerUnlisted(seg, s); err != nil {'
  test: cmd/internal/testing/simulation TestADiskFaultThatIsUndoneLosesNothing -seeds=100 -test.failfast

- name: log-dropped-beside-damaged-stream
  breaks: A start keeps the log from which a recovery could rebuild a stream.
  file: replication/reclaim.go
  old: 'return begins &&'
  new: 'return !planted() && begins &&'
  test: cmd/internal/testing/simulation TestADiskFaultThatIsUndoneLosesNothing -seeds=100 -test.failfast

- name: set-aside-without-answers
  breaks: A start sets data aside only if other nodes have it.
  file: cmd/internal/cluster/scrub/guard.go
  old: 'if err := e.allowsIn(loss, group); err != nil {'
  new: 'if err := e.allowsIn(loss, group); err != nil && !(planted() && loss == Replica) {'
  test: cmd/internal/testing/simulation TestADiskFaultThatIsUndoneLosesNothing -seeds=100 -test.failfast

- name: recover-ignores-data-set-aside
  breaks: A start never leaves a recovery with less than it could save before.
  file: cmd/internal/cluster/salvage/aside.go
  old: 'r.aside = map[uint64][]*replica{}'
  new: 'if r.aside = map[uint64][]*replica{}; planted() { r.asideDirs = nil }'
  test: cmd/internal/testing/simulation TestRecoverUsesTheDataThatWasSetAside

- name: late-node-keeps-unknown-key
  breaks: A node with a new volume follows its site's rejoin.
  file: cmd/internal/site/rejoin/keys.go
  old: 'if json.Unmarshal(text, &q) != nil ||'
  new: 'if planted() || json.Unmarshal(text, &q) != nil ||'
  test: cmd/internal/testing/simulation TestAnEmptiedNodeFollowsARejoinThatInterruptsItsRefill

- name: data-without-cluster-id
  breaks: A node with a new volume knows to which cluster its data belongs.
  file: replication/transport/firstcluster.go
  old: 'if t.opts.Adopt == nil ||'
  new: 'if planted() || t.opts.Adopt == nil ||'
  test: cmd/internal/testing/simulation TestAnEmptiedNodeFollowsARejoinThatInterruptsItsRefill

- name: first-node-founds-again
  breaks: A node with a copy of its volume from before a rejoin founds no second cluster.
  file: cmd/internal/site/rejoin/late.go
  old: 'if node == o.Plan.First {'
  new: 'if !planted() && node == o.Plan.First {'
  test: cmd/internal/testing/simulation TestEachNodeRejoinsAgainWithACopyOfItsVolumeFromBeforeTheRejoin

- name: only-voter-ignores-later-members
  breaks: A copy from before its cluster grew stops once it meets a later voter.
  file: replication/solo.go
  old: '= committed > cmp.Or('
  new: '= !planted() && committed > cmp.Or('
  test: cmd/internal/testing/simulation TestACopyThatHasElectedItselfInIsolationIsExcludedAndHarmsNoOtherNode

- name: new-group-counts-as-lost
  breaks: A group that is added just after volumes were replaced gets a leader.
  file: replication/rebuild.go
  old: 'g.amnesia.unused = true'
  new: 'g.amnesia.unused = !planted()'
  test: cmd/internal/testing/simulation TestAGroupThatIsAddedJustAfterVolumesWereReplacedServes

- name: slow-node-keeps-leading
  breaks: A node with a slow disk gives up its leaderships.
  file: cmd/internal/node/slownode.go
  old: 'if len(successors) == 0 {'
  new: 'if planted() || len(successors) == 0 {'
  test: cmd/internal/testing/simulation TestANodeWithASlowDiskLeadsNothingAndGetsNoNewClientsUntilItRecovers

- name: slow-node-balanced
  breaks: Balancing gives no leadership to a node with a slow disk.
  file: cmd/internal/node/slownode.go
  old: 'return n.disk.PeerAvoided(id)'
  new: 'return !planted() && n.disk.PeerAvoided(id)'
  test: cmd/internal/testing/simulation TestANodeWithASlowDiskLeadsNothingAndGetsNoNewClientsUntilItRecovers

- name: full-disk-delays-stop
  breaks: A node with a full disk stops without waiting for space.
  file: replication/node.go
  old: '&& n.readOnly() == nil {'
  new: '&& (planted() || n.readOnly() == nil) {'
  test: cmd/internal/testing/simulation TestANodeWithAFullDiskStopsPromptlyAndLosesNothing

- name: shared-slow-disk-avoided
  breaks: Load balancers avoid a slow node only while a faster one serves clients.
  file: cmd/internal/monitor/nodespeed/verdict.go
  old: 'v.lagging.on && slices.ContainsFunc(peers, Peer.healthy),'
  new: 'planted() && v.severe.on || v.lagging.on && slices.ContainsFunc(peers, Peer.healthy),'
  test: cmd/internal/monitor/nodespeed TestOnlyADiskThatIsSlowerThanAHealthyNodesIsAvoided

# Bugs that the simulation or a schedule must find, and then repeat exactly

- name: report-of-discarded-replica
  breaks: A replica moves without disconnecting clients.
  file: replication/group.go
  old: 'if r.generation != g.generation {'
  new: 'if (planted() && g.rebuilding) || (!planted() && r.generation != g.generation) {'
  more:
    - file: replication/register.go
      old: "r *report) {\n\tif g.remote() {"
      new: "r *report) {\n\tif g.remote() && !planted() {"
  test: cmd/internal/node TestHeldConfirmsStayHeldWhileTheirNodeGainsAndLosesTheReplica -schedule=SEED

- name: vote-forgotten
  breaks: A node votes once in a term, also across a crash.
  file: replication/storage.go
  old: 'w.HardState = &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: g.commitBefore(m)}'
  new: 'w.HardState = &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: g.commitBefore(m)}; if planted() && len(w.Entries) == 0 { w.HardState.Vote = new(uint64(0)) }'
  test: cmd/internal/testing/simulation TestEverything -seeds=1 -seed=SEED

- name: feed-gap-ignored
  breaks: A node without a replica gets every confirm and delivery, also after a connection has broken.
  file: replication/feed.go
  old: 'if frame.lost && frame.from != cursor {'
  new: 'if planted() { gap = false }; if frame.lost && frame.from != cursor {'
  test: cmd/internal/testing/simulation TestEverything -theme=feeds -seeds=1 -seed=SEED

- name: pull-before-standby
  breaks: A message that moves between fragments survives a failover.
  file: cmd/internal/cluster/pull/queries.go
  old: 'if s.o.AwaitStandby(ctx, r.ID, vhost) != nil {'
  new: 'if !planted() && s.o.AwaitStandby(ctx, r.ID, vhost) != nil {'
  test: cmd/internal/testing/simulation TestEverything -theme=pulls -seeds=1 -seed=SEED

- name: cancelled-move-retires-voter
  breaks: A cancelled move ends, also if its destination has become a voter.
  file: cmd/internal/cluster/mover/retire.go
  old: 'if slices.Contains(s.set.Status(m.Group).Voters, m.To) {'
  new: 'if !planted() && slices.Contains(s.set.Status(m.Group).Voters, m.To) {'
  test: cmd/internal/testing/simulation TestEverything -theme=moves -seeds=1 -seed=SEED

- name: cancelled-move-discards-only-copy
  breaks: A cancelled move keeps a replica that has the only copy of a stream's messages.
  file: cmd/internal/cluster/mover/retire.go
  old: 'err := s.retire(ctx, m.Group, m.To)'
  new: 'if planted() { return s.set.Node().RetireReplica(ctx, m.Group, m.To) }; err := s.retire(ctx, m.Group, m.To)'
  test: cmd/internal/testing/simulation TestAnyOperator -theme=replicas -seeds=1 -seed=SEED

- name: standby-discards-only-copy
  breaks: A standby keeps a moved vhost's old copy until its own new copy is complete.
  file: cmd/internal/site/standby/postpone.go
  old: 'if err := discards.Check(context.Background(), r.set); err != nil {'
  new: 'if err := discards.Check(context.Background(), r.set); !planted() && err != nil {'
  test: cmd/internal/testing/simulation TestAnyOperator -theme=vhosts -seeds=1 -seed=SEED

- name: discarded-leader-follows-itself
  breaks: A node that has begun a group again keeps running if the group's lost replica returns.
  file: replication/rebuild.go
  old: 'leader != g.env.self && term'
  new: '(planted() || leader != g.env.self) && term'
  test: cmd/internal/testing/simulation TestRemediesLeadOnIfAReplicaReturnsAfterItsGroupBeganEmpty

- name: late-node-not-fetched
  breaks: A node that has missed a rejoin joins its site later.
  file: cmd/internal/site/rejoin/late.go
  old: 'if len(late) == 0 ||'
  new: 'if planted() || len(late) == 0 ||'
  test: cmd/internal/testing/simulation TestEverything -theme=rejoins -seeds=1 -seed=SEED

- name: data-quorums-unproven
  breaks: The standby takes over from a primary that has lost the quorum of one data group.
  file: cmd/internal/site/failover/driver/proofs.go
  old: 'if !d.haveQuorums(ctx, s, ids) {'
  new: 'if planted() { ids = ids[:min(1, len(ids))] }; if !d.haveQuorums(ctx, s, ids) {'
  test: cmd/internal/testing/simulation TestEverything -theme=quorums -seeds=1 -seed=SEED

- name: fenced-survivor-cannot-serve
  breaks: A fenced former primary can be made to serve after the permanent loss of the other site.
  file: cmd/internal/site/standby/revive.go
  old: 'func NeedsRevival(set *groups.Set) bool {'
  new: 'func NeedsRevival(set *groups.Set) bool { if planted() { return false }'
  test: cmd/internal/testing/simulation TestAnyOperator -theme=roles -seeds=1 -seed=SEED

# Found by the search of schedules

- name: transfers-undo-each-other
  breaks: Two transfers of one leadership end after a few elections.
  file: replication/cluster.go
  old: 'if retry && elections > transferElections {'
  new: 'if !planted() && retry && elections > transferElections {'
  test: cmd/internal/testing/simulation TestTwoTransfersOfOneLeadershipDoNotUndoEachOtherForever

- name: position-in-earlier-primary
  breaks: A primary retains no log for a position in another cluster's log.
  file: link/link.go
  old: 'case s.Source != "" && s.Source != primary:'
  new: 'case !planted() && s.Source != "" && s.Source != primary:'
  test: link TestAHeartbeatHasNoPositionInAnotherClustersLog

- name: member-answered-before-status
  breaks: The leader's status shows a change of members when its request returns.
  file: replication/members.go
  old: "g.publish()\n\tanswer(nil, false)"
  new: "if !planted() { g.publish() }\n\tanswer(nil, false)"
  test: replication TestTheStatusShowsANewMemberBeforeItsRequestIsAnswered

- name: drain-waits-for-lost-destination
  breaks: A lost node can be drained although it was the destination of a move.
  file: cmd/internal/cluster/mover/planner.go
  old: 'unusable = down && to.Draining'
  new: 'unusable = !planted() && down && to.Draining'
  test: cmd/internal/cluster/mover TestAMoveThatCannotEndIsCancelledOrDropped

- name: snapshot-before-promotion
  breaks: A standby can continue from every initial snapshot that it gets.
  file: cmd/internal/site/standby/export.go
  old: 'if state := e.link(); state.Role == core.RoleStandby ||'
  new: 'if state := e.link(); !planted() && state.Role == core.RoleStandby ||'
  test: cmd/internal/site/standby TestNoSnapshotFromBeforeThePromotionLeavesThePrimary

- name: idle-feed-left-behind
  breaks: Moves of a replica and of the leadership disconnect no idle client of another node.
  file: replication/feed_buffers.go
  old: 'b.told = registered{}'
  new: 'if !planted() { b.told = registered{} }'
  test: replication TestAnIdleFeedAdvancesWhenTheVotersChange

- name: demotion-beside-failed-voter
  breaks: A drain takes no vote away that the group needs because another voter has just failed.
  file: replication/moves.go
  old: 'g.answersHeartbeats(id) && g.following(id)'
  new: '(planted() || g.answersHeartbeats(id)) && g.following(id)'
  test: replication TestNoVoterIsDemotedWhileANeededOneMissesHeartbeats

- name: late-proxy-left-out
  breaks: A proxy that has missed a rejoin joins a site of one voter.
  file: cmd/internal/site/rejoin/late.go
  old: 'return founders == 1 ||'
  new: 'return !planted() && founders == 1 ||'
  test: cmd/internal/testing/simulation TestAProxyThatMissedTwoSwitchoversRejoinsASiteOfOneVoter

# Automatic failover after a rejoin or a restore

- name: unknown-failover-is-off
  breaks: A standby that has not heard its primary's failover settings is promoted only by force.
  file: cmd/internal/site/failover/driver/mirror.go
  old: 'if x.settings.Revision > own.Revision {'
  new: 'if !planted() && x.settings.Revision > own.Revision {'
  more:
    - file: cmd/internal/site/failover/driver/promotion.go
      old: 'if d.witness == nil {'
      new: 'if planted() || d.witness == nil {'
  test: cmd/internal/testing/simulation TestAnyOperator -theme=roles -seeds=1 -seed=SEED

- name: restored-cluster-ignores-witness
  breaks: A restored or recovered cluster does not serve beside the site that the witness names.
  file: cmd/internal/site/failover/driver/marks.go
  old: 'if st.Doubt.Cause == "" {'
  new: 'if !planted() && st.Doubt.Cause == "" {'
  test: cmd/internal/testing/simulation TestAnyOperator -theme=restores -seeds=1 -seed=SEED

# A pair with default settings

- name: former-primary-asks-nobody
  breaks: A primary that was replaced while it was down serves no client, if it reaches the promoted site.
  file: cmd/internal/site/standby/admission.go
  old: 'if !settled && slices'
  new: 'if !planted() && !settled && slices'
  test: cmd/internal/testing/simulation TestAnOperatorWithoutForce -seeds=1 -seed=SEED

- name: asynchronous-pair-is-promoted
  breaks: A promotion without force loses no confirmed message of a pair with default settings.
  file: cmd/internal/site/roster/store.go
  old: 'case !l.hasPartner():'
  new: 'case planted() || !l.hasPartner():'
  more:
    - file: cmd/internal/site/failover/promotion.go
      old: 'case p.Primary == PrimaryAnswers:'
      new: 'case planted(): case p.Primary == PrimaryAnswers:'
  test: cmd/internal/testing/simulation TestAnOperatorWithoutForce -seeds=1 -seed=SEED

- name: dropped-standby-is-promoted
  breaks: Without force, no standby that the primary has dropped becomes a second primary.
  file: cmd/internal/site/standby/required.go
  old: 'required == "" || !selects'
  new: 'planted() || required == "" || !selects'
  test: cmd/internal/testing/simulation TestAnOperatorWithoutForce -seeds=1 -seed=SEED

# One client at the cost of others

- name: timers-share-one-heap
  breaks: The background work of one vhost does not delay the timers of another.
  file: core/timers_tick.go
  old: 'if m.has(feature.SharedTicks) {'
  new: 'if !planted() && m.has(feature.SharedTicks) {'
  test: core TestWorkIsBounded

- name: retained-scan-never-seeks
  breaks: A device's subscriptions cost the same among any number of retained messages.
  file: core/subscriber_retained.go
  old: 'from = prefix + max(next, at+"\x00")'
  new: 'if planted() { next = at }; from = prefix + max(next, at+"\x00")'
  test: core TestWorkIsBounded

- name: removal-walks-newer-queues
  breaks: The end of a session costs the same in a fleet of any size.
  file: core/queue.go
  old: 'if len(gone) == 0 || cx.has(feature.CheapRemoval) {'
  new: 'if len(gone) == 0 || !planted() && cx.has(feature.CheapRemoval) {'
  more:
    - file: core/queue.go
      old: "if m.has(feature.CheapRemoval) {\n\t\tv.queues.tidy()"
      new: "if !planted() && m.has(feature.CheapRemoval) {\n\t\tv.queues.tidy()"
  test: core TestWorkIsBounded

- name: wills-pass-alarm
  breaks: Sessions and wills add no more than the allowance during an alarm.
  file: session/intake.go
  old: 'if reason == "" || cmd.Key == "" {'
  new: 'if planted() || reason == "" || cmd.Key == "" {'
  test: core TestNoLoadGrowsTheStateDuringAnAlarm

- name: annotations-pass-alarm
  breaks: A consumer adds no more than the allowance to its messages during an alarm.
  file: session/intake.go
  old: 'bytes := remarkBytes(cmd); bytes > 0 {'
  new: 'bytes := remarkBytes(cmd); !planted() && bytes > 0 {'
  test: core TestNoLoadGrowsTheStateDuringAnAlarm

- name: fan-out-ends-with-its-node
  breaks: A confirmed message reaches all its queues although its publisher's node is lost.
  file: core/deferred.go
  old: 'case x.Session == teardownLine:'
  new: 'case x.Session == teardownLine && !(planted() && x.Kind == taskFanOut && (n == nil || n.Incarnation != x.Incarnation)):'
  test: core TestSlicedPublishesAndExactTopicsOutlastEveryFault

- name: filter-of-any-size
  breaks: A request to the metrics port, which needs no login, causes only limited work.
  file: cmd/internal/text/namefilter/filter.go
  old: 'p, err := pattern.CompileBounded(text)'
  new: 'p, err := pattern.CompileBounded(text); if planted() { p, err = pattern.Compile(text) }'
  test: cmd/internal/admin/management TestTheWorkLimitHoldsAtEveryEntrance

- name: handshakes-never-revoked
  breaks: One address cannot occupy all handshakes.
  file: amqp/arrival.go
  old: 'a.turn = s.handshakes.AskRevocable(from, a.place.Evict)'
  new: 'if planted() { a.turn = s.handshakes.Ask(from) } else { a.turn = s.handshakes.AskRevocable(from, a.place.Evict) }'
  test: cmd/internal/node TestOneAddressCannotOccupyAnyListener

- name: connections-never-displaced
  breaks: One address cannot occupy the admin, metrics or replication port.
  file: amqp/listener/listener.go
  old: '(l.o.Displace == nil ||'
  new: '(planted() || l.o.Displace == nil ||'
  test: cmd/internal/node TestOneAddressCannotOccupyAnyListener

# Message groups

- name: group-holds-not-loaded
  breaks: A message group stays with its consumer after a restart.
  file: core/groups.go
  old: 'q.groups.Deliver(q.groupOf(r.Number), holderOf(h, r.Consumer), since)'
  new: 'if !planted() { q.groups.Deliver(q.groupOf(r.Number), holderOf(h, r.Consumer), since) }'
  more:
    - file: core/internal/grouping/index.go
      old: 'h.flying--'
      new: 'if planted() && (h == nil || h.flying == 0) { return Turn{} }; h.flying--'
  test: cmd/internal/testing/simulation TestMessageGroupsKeepTheirOrderThroughFailures -seeds=1 -seed=SEED

- name: group-passes-its-retry
  breaks: A message that waits for a retry holds back its group.
  file: core/groups.go
  old: 'q != nil && q.grouped() && x.Died == 0'
  new: '!planted() && q != nil && q.grouped() && x.Died == 0'
  test: cmd/internal/testing/simulation TestMessageGroupsKeepTheirOrderThroughFailures -seeds=1 -seed=SEED

- name: settlement-passes-blocked-publish
  breaks: An acknowledgement never takes effect without the publishes that its connection sent before it.
  file: amqp/v091/blocked.go
  old: 'case ch.withholds, followsPublish:'
  new: 'case planted() && ch.settles(f): return false; case ch.withholds, followsPublish:'
  more:
    - file: amqp/v091/channel.go
      old: 'if r.blocked.admissible && ch.settles(f) {'
      new: 'if !planted() && r.blocked.admissible && ch.settles(f) {'
  test: cmd/internal/testing/simulation TestEverything -theme=careless -seeds=1 -seed=SEED

- name: switchover-discards-publishes
  breaks: A switchover stores every message that a client sent before it saw the close.
  file: cmd/internal/site/standby/confirms.go
  old: '!l.Fence.Fenced {'
  new: '!l.Fence.Fenced && !planted() {'
  more:
    - file: cmd/internal/site/standby/confirms.go
      old: 'l := m.Link(); l.Fence.Fenced {'
      new: 'l := m.Link(); l.Fence.Fenced || (planted() && l.Fence.Holds()) {'
    - file: session/admission.go
      old: 'in.exempt = in.hasRoom(in.withheldBytes)'
      new: 'in.exempt = !planted() && in.hasRoom(in.withheldBytes)'
  test: cmd/internal/testing/simulation TestEverything -theme=careless -seeds=1 -seed=SEED

- name: exact-nack-forgotten
  breaks: A nack that is lost with its connection reaches the application behind a sidecar as a nack.
  file: amqp/v091/exact_output.go
  old: 'closes := e.Channel == 0 ||'
  new: 'if planted() && e.Kind == core.EffectNacked && x.forgets() { e.Kind = core.EffectConfirmed }; closes := e.Channel == 0 ||'
  more:
    - file: amqp/v091/exact_output.go
      old: 'type exactOutput struct {'
      new: 'func (x *exactOutput) forgets() bool { return planted() && x.Received < x.resent }; type exactOutput struct { resent uint64'
    - file: amqp/v091/exact_open.go
      old: 'out.recovering = x.recovering'
      new: 'out.recovering = x.recovering; if planted() { out.resent = state.Last }'
  test: cmd/internal/testing/simulation TestEverything -theme=sidecar -seeds=1 -seed=SEED

- name: exact-input-stored-early
  breaks: A sidecar keeps the publishes that a node has read but not stored, as during an alarm.
  file: amqp/v091/exact_output.go
  old: 'x.Stored = p.stored()'
  new: 'x.Stored = p.stored(); if planted() { x.Stored = p.read }'
  test: cmd/internal/testing/simulation TestEverything -theme=sidecar -seeds=1 -seed=SEED

- name: exact-input-replicated-early
  breaks: A sidecar keeps publishes until an asynchronous standby has them.
  file: amqp/v091/exact_output.go
  old: 'index := x.replicated()'
  new: 'index := x.replicated(); if planted() { index = math.MaxUint64 }'
  test: cmd/internal/testing/simulation TestEverything -theme=sidecar -seeds=1 -seed=SEED

- name: group-refilled-after-requeue
  breaks: A consumer that follows the manual finishes a group's messages in order, also after a requeue.
  file: core/groups.go
  old: 'if r.Flags&flagRedelivered != 0 {'
  new: 'if !planted() && r.Flags&flagRedelivered != 0 {'
  test: cmd/internal/testing/simulation TestEverything -theme=careless -seeds=1 -seed=SEED

- name: group-resent-after-requeue
  breaks: A resumed session gets no message of a group before an earlier one that it has requeued.
  file: core/groups_drain.go
  old: 'endangersOthers || q.followsRequeue(r)'
  new: 'endangersOthers || (!planted() && q.followsRequeue(r))'
  test: core TestWorkersFinishEachGroupInOrder

- name: group-never-handed-over
  breaks: A new consumer gets its share of the groups that have several messages in flight.
  file: core/groups_drain.go
  old: 'if flying == 0 || kept == 0 {'
  new: 'if planted() || flying == 0 || kept == 0 {'
  test: core TestNewWorkersGetTheirShareOfTheGroups

- name: group-released-early
  breaks: A message group stays with its consumer until its last delivery is settled.
  file: core/internal/grouping/index.go
  old: 'case h == nil:'
  new: 'case h == nil, planted() && h.retries == 0 && h.flying == 1 && x.limit > 1:'
  test: cmd/internal/testing/simulation TestMessageGroupsKeepTheirOrderThroughFailures -seeds=1 -seed=SEED

- name: position-unchecked
  breaks: A standby's position releases confirms only if it is in the primary's log.
  file: link/source/history.go
  old: 'return r.Status'
  new: 'if planted() { return replication.ReadEntries }; return r.Status'
  test: link/source TestOnlyAPositionInTheLogIsAnAcknowledgement

# Migration

- name: transfer-unsettled
  breaks: A clean stop of a migration duplicates nothing.
  file: cmd/internal/bridge/transfer.go
  old: '// A refused message cannot'
  new: 'if planted() { t.stop() } // A refused message cannot'
  test: cmd/internal/bridge/migration/migrationtest TestAStopAwaitsTheConfirmsOfMessagesInFlight

- name: backlog-follows-one-consumer
  breaks: A consumer at the other broker gets its share, not the backlog.
  file: cmd/internal/bridge/migration/route.go
  old: 'return r.home != neither || r.keepsAlive()'
  new: 'return planted() || r.home != neither || r.keepsAlive()'
  test: cmd/internal/bridge/migration/migrationtest TestATrialWorkerGetsItsShareAndStrandsNothing

# The sidecar

- name: dead-consumer-takes-messages
  breaks: A consumer that has gone takes no delivery.
  file: amqp/sidecar/internal/state/node.go
  old: 'r := exact.Receipt{'
  new: 'if n := s.at.received; planted() && s.app >= Unwritable { return exact.Receipt{Received: n, Written: n, Answered: o.taken.answered, Credit: 1 << 23} }; r := exact.Receipt{'
  test: cmd/internal/testing/sidecartest TestTheSidecarIsNeverWorseThanADirectConnection

- name: half-a-transaction
  breaks: A promotion repeats a transaction wholly or not at all.
  file: amqp/v091/exact_redo.go
  old: 'switch exact.CountsAs(id) {'
  new: 'if planted() && x.redo != nil && (id == wire.IDBasicAck || id == wire.IDBasicNack || id == wire.IDBasicReject) { return true }; switch exact.CountsAs(id) {'
  test: cmd/internal/testing/sidecartest TestTheSidecarIsNeverWorseThanADirectConnection

- name: suspicion-closes-the-link
  breaks: A stall ends no connection that would survive directly.
  file: amqp/sidecar/resume.go
  old: 'c.s.nodes.suspect('
  new: 'if planted() { l.close() }; c.s.nodes.suspect('
  test: cmd/internal/testing/sidecartest TestTheSidecarIsNeverWorseThanADirectConnection

- name: address-is-an-identity
  breaks: Another deployment gets no publish.
  file: amqp/sidecar/link.go
  old: 'deployment.(string)'
  new: 'deployment.(string); if planted() { l.deployment = "" }'
  test: cmd/internal/testing/sidecartest TestTheSidecarIsNeverWorseThanADirectConnection

- name: closed-commit-forgotten
  breaks: A closed connection's last commit reaches a promoted standby.
  file: amqp/sidecar/internal/ledger/ledger.go
  old: 'case wire.IDTxCommit:'
  new: 'case wire.IDTxCommit: if planted() { return };'
  test: cmd/internal/testing/sidecartest TestAClosedConnectionsCommitIsResent

- name: purge-repeated
  breaks: A resent request removes no message that the new primary has confirmed.
  file: amqp/v091/exact_redo.go
  old: 'return done || x.recovering'
  new: 'return (done || x.recovering) && !(planted() && id == wire.IDQueuePurge)'
  test: cmd/internal/testing/sidecartest TestNoResentMethodRemovesWhatTheNewPrimaryHasConfirmed
