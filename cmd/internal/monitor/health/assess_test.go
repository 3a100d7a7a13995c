package health

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

var start = time.Unix(1e9, 0)

// healthy returns the facts of node 1 of a primary with three nodes and a standby.
func healthy() *Facts {
	f := &Facts{
		Now: start, Port: PeerPort{IP: "127.0.0.1"},
		Cluster:      Cluster{Self: 1, Version: "0.3.0", Groups: []Group{{ID: 0, Leader: 2}, {ID: 1, Leader: 1}}},
		Certificates: []api.Expiring{{File: "good", NotAfter: start.Add(60 * 24 * time.Hour)}},
		Link: Link{Retention: time.Hour, Readers: []Reader{
			{LinkHold: api.LinkHold{Name: "standby-s", Holding: true, Silent: 0.2, Held: 100 << 20, Left: 1 << 40}},
		}},
	}
	for id := uint64(1); id <= 3; id++ {
		f.Members = append(f.Members, Member{
			ID:     id,
			Voter:  true,
			Report: &Report{Version: "0.3.0", Silence: map[uint64]float64{1: 0, 2: 0, 3: 0}},
		})
	}
	return f
}

func asStandby(f *Facts) {
	f.Standby = true
	f.Link = Link{
		Primary: "0123456789", Sources: []Source{{Address: "a:1", ContactAge: new(0.1)}, {Address: "b:1", ContactAge: new(0.1)}},
		Followers: []api.LinkGroup{{Group: 1, State: "following", CompleteAge: new(0.2)}},
	}
}

func dead(ids ...uint64) func(*Facts) {
	return func(f *Facts) {
		for _, id := range ids {
			f.Members[id-1].Silence, f.Members[id-1].Failed = time.Minute, true
			for _, m := range f.Members {
				m.Report.Silence[id] = 60
			}
		}
	}
}

func leaderless(f *Facts) {
	f.Groups[0].Leader, f.Groups[1].Leader, f.NotReady = 0, 0, "node is not registered in group 0"
}

func primaryGone(f *Facts) {
	f.Link.Sources = []Source{{Address: "a:1", ContactAge: new(247.0), Error: "connection refused"}}
	f.Link.Followers[0].LagSeconds = 247
	f.Link.Followers[0].CompleteAge = new(247.0)
}

func standbyGone(f *Facts) { f.Link.Readers[0].Silent = 16 }

func policy(degrade int64, degraded bool) func(*Facts) {
	return func(f *Facts) {
		f.Link.Policies = []Policy{{core.Confirm{Vhost: "/", Mode: core.ConfirmSync, Degrade: degrade}, "standby-s", degraded}}
	}
}

func fenced(f *Facts) {
	f.Fence = core.Fence{Fenced: true, By: entry.Generation{Number: 1, Cluster: "new"}}
}

func shovelDown(f *Facts) {
	f.Bridges = []bridge.Status{{Vhost: "/", Name: "s", State: bridge.Retrying, Reason: "no route to it"}, {Name: "t", State: "running"}}
}

func certificate(left time.Duration, err string) func(*Facts) {
	return func(f *Facts) {
		f.Certificates = []api.Expiring{{Node: f.name(), File: "c.pem", Listener: "amqp/ssl", NotAfter: start.Add(left), Error: err}}
	}
}

func alert(ids ...string) func(*Facts) {
	return func(f *Facts) {
		for _, id := range ids {
			f.Link.Alerts = append(f.Link.Alerts, wire.Alert{Node: "understudy@2", ID: id, What: "its " + id, Remedy: "Its remedy."})
		}
	}
}

func backup(silent float64) func(*Facts) {
	return func(f *Facts) {
		f.Link.Readers = append(f.Link.Readers, Reader{
			LinkHold: api.LinkHold{Name: "backup-b", Holding: true, Silent: silent},
			Kind:     KindBackup,
		})
	}
}

func former(f *Facts) {
	f.Link.Readers[0].Name = "former-source-p"
	f.Link.Readers[0].Kind = KindFormerPrimary
	f.Link.Readers[0].Silent = 30
}

// on returns a test step that applies changes to the health data of node id, and passes that node's
// findings to the node under test.
func on(id uint64, changes ...func(*Facts)) func(*Facts) {
	return func(f *Facts) {
		theirs := healthy()
		theirs.Self = id
		theirs.Link.Declared, theirs.Link.Paired = f.Link.Declared, f.Link.Paired
		report := f.Members[id-1].Report
		report.Findings = Assess(changed(theirs, changes)).Findings
		report.NotReady = theirs.NotReady
		report.Encrypted = theirs.Encrypted
	}
}

func changed(f *Facts, changes []func(*Facts)) *Facts {
	for _, change := range changes {
		change(f)
	}
	return f
}

// after returns the health verdict once the given state has lasted for a while.
func after(d time.Duration, f *Facts) Verdict {
	later := *f
	later.Now, later.Earlier = f.Now.Add(d), Assess(f).Findings
	return Assess(&later)
}

// ids lists problems, critical ones with an exclamation mark.
func ids(problems []api.Problem) string {
	var all []string
	for _, p := range problems {
		if p.What == "" || p.Why == "" || p.Remedy == "" || p.Since == 0 {
			p.ID += " (incomplete)"
		}
		all = append(all, p.ID+map[string]string{api.Critical: "!"}[p.Severity])
	}
	return strings.Join(all, " ")
}

type changes = []func(*Facts)

func stalled(f *Facts)  { f.Groups[1].StalledAt, f.NotReady = 57, "group 1 is stalled" }
func openPort(f *Facts) { f.Port.IP = "0.0.0.0" }
func refused(f *Facts)  { f.Link.Refused = "10.0.0.9" }
func lagging(f *Facts)  { f.Link.Readers[0].Lag = Lag{Entries: 40, Age: 9 * time.Second} }
func behind(f *Facts)   { f.Link.Followers[0].LagSeconds, f.Link.Followers[0].LagEntries = 9, 40 }
func halted(f *Facts) {
	f.Link.Followers[0].State = "halted"
	f.Link.Followers[0].Error = new("another history")
}

func rejected(f *Facts) {
	f.Link.Sources[0] = Source{Address: "a:1", Error: "wrong token", Refused: true}
}

func outdated(id uint64) func(*Facts) {
	return func(f *Facts) { f.Members[id-1].Fault = &Exclusion{"node has an older copy", "Start it on its own"} }
}

type state struct {
	want, says string
	changes    changes
}

var states = append(placementStates, []state{
	{"node-silent", "nodes delete 2", changes{dead(2)}},
	{"no-leader!", "not formed: it waits for understudy@3", changes{dead(3), leaderless, func(f *Facts) { f.Founding = true }}},
	{"no-leader!", "No quorum: 1 of 3 nodes reachable understudy@1 cannot reach understudy@2 and understudy@3",
		changes{dead(2, 3), leaderless, shovelDown}},
	{"node-silent", "", changes{dead(2), func(f *Facts) { f.Accepted = []string{api.ProblemNodeSilent} }}},
	{"no-leader!", "groups 0 and 1", changes{leaderless}},
	{"partition", "understudy@1 and understudy@3 cannot", changes{func(f *Facts) { f.Members[2].Silence = time.Minute }}},
	{"partition!", "cannot reach the leader", changes{leaderless, func(f *Facts) { f.Members[2].Silence = time.Minute }}},
	{"partition", "understudy@2 and understudy@3 cannot", changes{func(f *Facts) { f.Members[1].Report.Silence[3] = 9 }}},
	{"not-ready", "definitions are being loaded", changes{func(f *Facts) { f.NotReady = "definitions are being loaded" }}},
	{"not-ready", "understudy@2 is not ready", changes{on(2, leaderless)}},
	{"not-ready", "nodes delete 2", changes{on(2, leaderless), func(f *Facts) { f.Groups[1].Removed = []uint64{2} }}},
	{"not-ready", "self-check has not finished for 9s", changes{func(f *Facts) { f.Members[1].Report.Age = 9 }}},
	{"node-excluded!", "older copy", changes{outdated(3), dead(3)}},
	{"node-excluded!", "understudy@1", changes{outdated(1), dead(2, 3), leaderless, func(f *Facts) { f.Groups[1].Error = "excluded" }}},
	{"node-excluded!", "understudy@3",
		changes{on(3, outdated(3), leaderless, func(f *Facts) { f.Clocks = Clocks{map[uint64]time.Duration{1: 0, 3: 0}, -time.Hour} })}},
	{"memory!", "It uses 5.0 GiB, and --memory-high allows 4.0 GiB", changes{func(f *Facts) {
		f.Memory = Resource{true, 5 << 30, 4 << 30}
	}}},
	{"disk!", "900.0 MiB are free, and --disk-free-min requires 1.0 GiB", changes{func(f *Facts) {
		f.Disk = Resource{true, 900 << 20, 1 << 30}
	}}},
	{"read-only!", "on understudy@3", changes{on(3, leaderless, func(f *Facts) { f.ReadOnly, f.Disk.Alarm = "no room", true })}},
	{"group-stopped!", "damage", changes{func(f *Facts) { f.Groups[1] = Group{ID: 1, Error: "damage"} }}},
	{"group-stalled!", "stalled on understudy@1, understudy@2 and understudy@3", changes{stalled, on(3, stalled), on(2, stalled)}},
	{"memory-filling", "that is in 10m0s", changes{func(f *Facts) {
		f.Capacity = &api.Capacity{Memory: &api.ResourceUse{UsedBytes: 60, LimitBytes: 100, SecondsLeft: new(600.0)}}
	}}},
	{"disk-filling", "on understudy@3", changes{on(3, func(f *Facts) {
		f.Capacity = &api.Capacity{
			Disk:   &api.ResourceUse{UsedBytes: 95, LimitBytes: 100, Parts: []api.ResourcePart{{Name: "log", Bytes: 90}}},
			Memory: &api.ResourceUse{UsedBytes: 95, LimitBytes: 100, Parts: []api.ResourcePart{{Name: api.OtherUse, Bytes: 95}}},
		}
	})}},
	{"cpu-starved", "for 450ms at a time", changes{func(f *Facts) { f.DiskSpeed.Scheduling = nodespeed.Part{Millis: 450, Slow: true} }}},
	{"network-slow", "now by 300ms", changes{func(f *Facts) { f.DiskSpeed.Network = nodespeed.Part{Millis: 300, Slow: true} }}},
	{"settings-not-in-force", "A command", changes{func(f *Facts) {
		f.Unapplied = []api.Problem{{
			ID: api.ProblemSettingsNotInForce, Severity: api.Warning, About: "failover",
			What: "The setting failover is not in force", Why: "A command has changed it since.", Remedy: "Change the setting.",
		}}
	}}},
	{"standby-slow", "now wait for 400ms", changes{func(f *Facts) { f.DiskSpeed.Standby = nodespeed.Part{Millis: 400, Slow: true} }}},
	{"disk-slow", "now take 800ms", changes{func(f *Facts) {
		f.DiskSpeed.Slow = true
		f.DiskSpeed.SyncMillis = 800
		f.NotReady = "this node's disk barely responds"
	}}},
	{"disk-damaged", "is repairing", changes{func(f *Facts) { f.Damage.Files = []damage.File{{Path: "log/1.seg"}} }}},
	{"disk-damaged!", "no room", changes{func(f *Facts) { f.Damage.Files = []damage.File{{}, {Obstacle: "no room"}} }}},
	{"file-unreadable", "denied", changes{func(f *Facts) { f.Damage.Unreadable = []damage.File{{Cause: "denied"}} }}},
	{"disk-repaired", "started: 2", changes{func(f *Facts) { f.Damage = damage.Status{Repaired: 2, RepairedAt: f.Now} }}},
	{"stream-damaged!", "has lost 5", changes{func(f *Facts) { f.LostMessages = map[string]uint64{"s": 5} }}},
	{"task-failing", "no room", changes{func(f *Facts) {
		f.FailingTasks = []task.Failure{{Name: "new groups", Err: errors.New("no room"), Since: start}}
	}}},
	{"panic", "boom", changes{func(f *Facts) {
		f.Panics = map[panics.Scope]panics.Summary{panics.Task: {Count: 1, Last: start, Value: "boom"}}
	}}},
	{"shared-host", "understudy@1 and understudy@3 share the host a", changes{func(f *Facts) {
		f.Host, f.Members[1].Report.Host, f.Members[2].Report.Host = "a", "b", "a"
		f.Groups[0].Voters = []uint64{1, 2, 3}
	}}},
	{"clock-skew", "understudy@3", changes{func(f *Facts) { f.Clocks.Nodes = map[uint64]time.Duration{1: 0, 2: 0, 3: time.Hour} }}},
	{"cluster-time", "1h0m0s ahead", changes{func(f *Facts) { f.Clocks = Clocks{map[uint64]time.Duration{1: 0, 2: 0}, time.Hour} }}},
	{"peer-address", "--peer 10.0.0.1:1", changes{func(f *Facts) { f.Members[0].Address, f.Port.Listen = "10.0.0.1:1", "10.0.0.1:2" }}},
	{"work-limit", "held back", changes{func(f *Facts) {
		f.Work = map[uint64]core.Work{1: {Held: core.Overrun{Count: 1, Stamp: start.UnixMilli(), Vhost: "/"}}}
	}}},
	{"short-ttl", "queue 'q' in vhost '/'", changes{func(f *Facts) {
		f.ShortExpiries = []core.ShortExpiry{
			{Vhost: "/", Queue: "q", At: start.UnixMilli()},
			{Vhost: "/", Queue: "ended", At: start.Add(-time.Hour).UnixMilli()},
		}
	}}},
	{"redelivery-loop", "queue 'q' in vhost '/'", changes{loop(core.Loop{})}},
	{"redelivery-loop", "Set quorum-nack-counts", changes{loop(core.Loop{Quorum: true, Limited: true})}},
	{"redelivery-loop", "policy with delivery-limit", changes{loop(core.Loop{Quorum: true}), on(2, loop(core.Loop{Quorum: true}))}},
	{"session-conflict", "Connection 'a' has it, and connection 'b'", changes{func(f *Facts) {
		f.Conflicts = []core.SessionConflict{
			{Vhost: "/", Holder: "a", Rival: "b", Until: start.Add(time.Hour).UnixMilli()}, {User: "ended"},
		}
	}}},
	{"argument-ignored", "x-y of queue 'q'", changes{func(f *Facts) {
		f.Ignored = []core.IgnoredArgument{{Vhost: "/", Object: "queue 'q'", What: "x-y", Why: "it is odd"}}
	}}},
	{"limit-reached", "for x", changes{func(f *Facts) {
		f.Limits = map[*limits.Limit]limits.Summary{limits.Holds: {Count: 1, Last: start, Subject: "x"}}
	}}},
	{"certificate-expires", "c.pem, for amqp/ssl, is valid until 8 October 2001", changes{certificate(29*24*time.Hour, "")}},
	{"certificate-expires!", "of understudy@1 and understudy@2 expires soon",
		changes{certificate(time.Hour, ""), on(2, certificate(time.Hour, ""))}},
	{"certificate-expires!", "has expired", changes{certificate(-time.Hour, "")}},
	{"certificate-expires!", "permission denied", changes{certificate(-time.Hour, "permission denied")}},
	{"login-backend-silent", "OAuth 2 provider does not answer", changes{func(f *Facts) {
		f.LoginProbes = map[string]string{"oauth2": "refused", "ldap": ""}
	}}},
	{"weak-password", "passwords (2)", changes{func(f *Facts) { f.WeakAdministrators = 2 }}},
	{"weak-peer-secret", "random --peer-secret", changes{func(f *Facts) { f.Port = PeerPort{IP: "::", TLS: true, WeakSecret: true} }}},
	{"guest", "users delete guest", changes{func(f *Facts) { f.Guest = true }}},
	{"port-without-tls", "on understudy@1, understudy@2 and understudy@3", changes{openPort, on(2, openPort), on(3, openPort)}},
	{"port-without-tls", "to off: mqtt", changes{func(f *Facts) { f.PlainPorts = []string{"mqtt"} }}},
	{"port-without-tls", "--peer-tls-cert", changes{func(f *Facts) { f.Port.IP = "" }}},
	{"not-encrypted", "understudy@1 still has unencrypted files",
		changes{encrypted, on(2, encrypted), on(3, encrypted), func(f *Facts) { f.PlainBytes = 1 }}},
	{"not-encrypted", "same messages as understudy@2", changes{on(2, encrypted), on(3, encrypted)}},
	{"not-encrypted", "same messages as the standby s", changes{func(f *Facts) { f.Link.EncryptingReaders = []string{"backup-b", "s"} }}},
	{"not-encrypted", "The standby s does not", changes{encrypted, func(f *Facts) { f.Link.PlainReaders = []string{"s"} }}},
	{"not-encrypted", "--encrypt-to", changes{encrypted, func(f *Facts) { f.Link.PlainReaders = []string{"backup-b"} }}},
	{"encryption-key", "no such file", changes{on(2, func(f *Facts) { f.KeyError = "no such file" })}},
	{"bridge-down", "no route to it", changes{on(2, shovelDown)}},
	{"bridge-waiting", "full", changes{func(f *Facts) {
		f.Bridges = []bridge.Status{{Vhost: "/", State: bridge.Waiting, Reason: "full"}}
	}}},
	{"migration-stranded", "(7)", changes{func(f *Facts) {
		f.Bridges = []bridge.Status{{Vhost: "/", Migration: &api.Migration{Queues: []api.MigratingQueue{{Name: "jobs", Stranded: 7}}}}}
	}}},
	{"migration-blocker", "may not write", changes{func(f *Facts) {
		f.Bridges = []bridge.Status{{Vhost: "/", Migration: &api.Migration{Blockers: []string{"a user may not write"}}}}
	}}},
	{"bridge-set-aside", "(2)", changes{func(f *Facts) {
		f.Bridges = []bridge.Status{{Vhost: "/"}}
		f.Bridges[0].Aside.Messages = 2
	}}},
	{"backup-stale", "standby forget backup-b", changes{backup(20), func(f *Facts) {
		f.BackupAge, f.BackupAgeMax = new(21.0), time.Second
	}}},
	{"backup-stale", "is 2h0m0s old", changes{func(f *Facts) { f.BackupAge, f.BackupAgeMax = new(7200.0), time.Hour }}},
	{"backup-stale", "No backup is known", changes{func(f *Facts) { f.BackupAgeMax = time.Hour }}},
	{"backup-stale", "are paused", changes{func(f *Facts) { f.AutoBackup.State = api.BackupPaused }}},
	{"backup-stale", "is full", changes{func(f *Facts) { f.AutoBackup.Error = "the volume is full" }}},
	{"backup-stale", "is overdue", changes{func(f *Facts) { f.AutoBackup.Overdue = true }}},
	{"backup-unverified", "is corrupt", changes{func(f *Facts) { f.AutoBackup.Damaged = []string{"the file is corrupt"} }}},
	{"backup-unverified", "cannot be verified", changes{func(f *Facts) { f.AutoBackup.VerifyError = "access denied" }}},
	{"hold-running-out", "begins another backup", changes{backup(1801)}},

	{"standby-absent", "has not called for 16s", changes{standbyGone, on(2, standbyGone)}},
	{"link-refused", "10.0.0.9", changes{standbyGone, refused}},
	{"standby-lagging", "lag is 9s", changes{lagging}},
	{"standby-unhealthy", "its no-leader", changes{lagging, alert(api.ProblemNoLeader)}},
	{"confirms-blocked!", "vhost '/' The replication mode makes them wait for the standby. standby-s has not called",
		changes{policy(-1, false), standbyGone}},
	{"confirms-blocked!", "token", changes{policy(-1, true), standbyGone, refused}},
	{"confirms-blocked!", "lacks 40", changes{policy(60_000, false), lagging}},
	{"confirms-blocked!", "standby-s is not connected", changes{policy(-1, false), func(f *Facts) { f.Link.Readers = nil }}},
	{"standby-cannot-serve", "no copy", changes{accounts("no copy", time.Second)}},
	{"sidecar-cannot-reach-standby", "10.0.0.9", changes{asStandby, func(f *Facts) { f.Link.Connections = stranded }}},
	{"backup-ended", "continuous", changes{func(f *Facts) {
		f.BackupAge = new(700.0)
		f.BackupWasContinuous = true
	}}},
	{"backup-ended", `"/nightly" have stopped`, changes{func(f *Facts) {
		f.BackupAge = new(5.0)
		f.Link.BackupJobs = []BackupJob{{Destination: "/nightly", Repeated: true, Reader: "backup-b", Until: start.UnixMilli() - 1e9}}
	}}},
	{"backup-ended", "a day", changes{func(f *Facts) { f.BackupAge = new(27 * 3600.0) }}},
	{"backup-ended", "promoted", changes{func(f *Facts) {
		f.BackupAge = new(200.0)
		f.Link.Promotion = &api.Promotion{At: start.Add(-2 * time.Minute).UnixMilli()}
	}}},
	{"asynchronous-vhosts", "'shop'", changes{func(f *Facts) { f.Link.Overlooked = []string{"shop"} }}},
	{"confirms-degraded", "can lose confirmed messages", changes{policy(8000, true), standbyGone}},
	{"confirms-degraded", "No standby has connected", changes{policy(-1, false), func(f *Facts) {
		f.Link.Readers, f.Link.Policies[0].Standby = nil, ""
	}}},
	{"hold-running-out", "for 30m1s", changes{func(f *Facts) { f.Link.Readers[0].Silent = 1801 }}},
	{"hold-running-out", "has room for 1.0 MiB more", changes{func(f *Facts) { f.Link.Readers[0].Left = 1 << 20 }}},
	{"hold-running-out!", "silent for", changes{standbyGone, func(f *Facts) {
		f.Link.Readers[0].Holding, f.Link.Readers[0].Reason = false, "silent for 1h"
	}}},
	{"standby-absent", "standby rejoin", changes{former}},
	{"lost-tail", "confirmed after 2001-09-09T01:46:40Z", changes{former, func(f *Facts) {
		f.Link.Failover = &api.Promotion{At: 2e12, Groups: []api.PromotionGroup{{MissingSince: new(start.UnixMilli())}}}
	}}},
	{"split-brain!", "not confirmed",
		changes{policy(-1, false), standbyGone, on(2, func(f *Facts) { f.Link.SplitBrain = "not confirmed" })}},
	{"exposed", "its summary", changes{exposed, standbyGone, policy(0, true)}},
	{"failover-paused", "failover resume", changes{exposed, func(f *Facts) { f.Link.Automatic.Paused = true }}},
	{"witness-silent", "etcd://w:1/mq cannot be used: its error", changes{witnessIs(api.WitnessUnreachable)}},
	{"witness-rewound!", "failover enable", changes{witnessIs(api.WitnessRewound)}},
	{"other-site-active!", "failover claim --force", changes{contested(true)}},
	{"standby-ahead!", "The standby has more", changes{func(f *Facts) { f.Link.Divergence = wire.Divergence{Standby: 9, Primary: 5} }}},
	{"dead-letters-wait", "queues move --to QUEUE --vhost / -- q", changes{
		func(f *Facts) { f.Stranded = []core.StrandedLetters{{Vhost: "/", Queue: "q", Count: 1}} },
	}},
	{"position-overtaken", "positions delete --vhost / -- q", changes{
		func(f *Facts) { f.Overtaken = []core.PositionInfo{{Vhost: "/", Stream: "q"}} },
	}},
	{"queue-paused", "queues resume --vhost / -- q", changes{func(f *Facts) { f.Paused = []core.PausedQueue{{Vhost: "/", Queue: "q"}} }}},
	{"restored-from-pair", "its reason", changes{contested(false)}},
	{"rejoin-blocked", "wrong token", changes{former, func(f *Facts) {
		f.Rejoin = api.Rejoin{State: api.RejoinBlocked, Reason: "wrong token"}
	}}},
	{"rabbitmq-config", "add log.syslog to --rabbitmq-ignore", changes{func(f *Facts) {
		f.Unhonoured = []Unhonoured{{Key: "log.syslog", Text: "log.syslog is not supported"}}
	}}},
	{"rabbitmq-config", "Apply the remedies. Then", changes{func(f *Facts) { f.Unhonoured = []Unhonoured{{Text: "it is ignored"}} }}},
	{"vhost-full", "it is full", changes{func(f *Facts) {
		f.Budgets = []api.Problem{
			{ID: api.ProblemVhostFull, Severity: api.Warning, Vhost: "/", What: "Shop", Why: "it is full", Remedy: "Consume."},
		}
	}}},
	{"second-cluster!", "node at b:1 has", changes{func(f *Facts) { f.Claimant, f.Incomplete = "b:1", "it is called" }}},
	{"node-alone!", "because it has no peers", changes{func(f *Facts) { f.Incomplete = "it has no peers" }}},
	{"lost-tail-file", "/data/lost-tail-x.jsonl", changes{func(f *Facts) { f.LostTails = []string{"/data/lost-tail-x.jsonl"} }}},
	{"fenced", "Cluster new was promoted", changes{fenced, standbyGone, shovelDown, policy(-1, false)}},
	{"fenced!", "standby cancel", changes{func(f *Facts) { f.Fence.Fenced = true }}},
	{"lost-tail!", "at least 1474 messages", changes{fenced, on(2, fenced, func(f *Facts) { f.Link.Unreplicated = 1474 })}},

	{"primary-unreachable!", "for 4m7s: connection refused. A failover now loses at most", changes{
		asStandby, primaryGone, on(2, asStandby, primaryGone), on(3, asStandby, primaryGone),
	}},
	{"primary-unreachable", "confirms are blocked in vhost '/'", changes{asStandby, primaryGone, policy(-1, false)}},
	{"primary-unreachable", "confirms stop waiting", changes{asStandby, primaryGone, policy(8000, false)}},
	{"link-refused!", "wrong token", changes{asStandby, primaryGone, rejected}},
	{"link-refused", "a:1", changes{asStandby, rejected}},
	{"standby-lagging", "lag is 9s on understudy@1 and understudy@2", changes{asStandby, behind, on(2, asStandby, behind)}},
	{"link-halted!", "another history", changes{asStandby, behind, on(2, asStandby, halted)}},
	{"primary-unhealthy!", "its no-leader", changes{asStandby, behind, alert(api.ProblemNoLeader)}},
	{"primary-unhealthy", "its node-silent", changes{asStandby, alert(api.ProblemNoLeader, api.ProblemNodeSilent)}},
	{"confirms-blocked!", "On the primary: Its remedy.", changes{asStandby, behind, alert(api.ProblemConfirmsBlocked)}},
	{"link-halted!", "handed over to another standby", changes{asStandby, func(f *Facts) { f.Link.PassedOver = true }}},
	{"confirms-degraded", "The primary reports", changes{asStandby, behind, alert(api.ProblemConfirmsDegraded)}},
}...)

func TestEachProblemIsDetected(t *testing.T) {
	seen := map[string]bool{api.ProblemVersions: true} // this problem appears only after a week, and is tested separately
	for _, c := range states {
		f := changed(healthy(), c.changes)
		if first := Assess(f); first.Verdict == api.VerdictOK {
			t.Errorf("%s: the verdict is ok at first", c.want)
		}
		v := after(10*time.Second, f)
		if ids(v.Problems) != c.want {
			t.Errorf("got %+v, want %s", v.Problems, c.want)
			continue
		}
		p := v.Problems[0]
		if text := p.What + " " + p.Why + " " + p.Remedy; !strings.Contains(text, c.says) ||
			v.Verdict != p.Severity || v.Summary != p.What {
			t.Errorf("%s: %s (%s), want %q", c.want, text, v.Verdict, c.says)
		}
		seen[p.ID] = true
	}
	for id := range kinds {
		if !seen[id] {
			t.Errorf("no state has the problem %s", id)
		}
	}
}

func TestOnlyTheProblemsOfOneVhostLeaveTheClusterHealthy(t *testing.T) {
	ofVhost := []string{
		api.ProblemQueuePaused, api.ProblemRedelivery, api.ProblemLettersWait, api.ProblemVhostFull, api.ProblemShortTTL,
		api.ProblemSharedID, api.ProblemIgnored, api.ProblemWorkLimit, api.ProblemBridge, api.ProblemBridgeWaits, api.ProblemSetAside,
		api.ProblemStranded, api.ProblemMigrationHarms, api.ProblemOvertaken,
	}
	for _, c := range states {
		v := after(10*time.Second, changed(healthy(), c.changes))
		if passes := v.ClusterVerdict() == api.VerdictOK; passes != slices.Contains(ofVhost, c.want) {
			t.Errorf("%s: the cluster's verdict is %s", c.want, v.ClusterVerdict())
		}
	}
	reach := core.Overrun{Count: 1, Stamp: start.UnixMilli(), Vhost: "/"}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"a vhost's limit": {func(f *Facts) { f.Work = map[uint64]core.Work{1: {Limits: core.Limits{Retained: reach}}} }, api.VerdictOK},
		"a group's limit": {func(f *Facts) { f.Work = map[uint64]core.Work{1: {Limits: core.Limits{GroupIDs: reach}}} }, api.Warning},
		"a client's limit": {func(f *Facts) {
			f.Limits = map[*limits.Limit]limits.Summary{limits.SessionExpiry: {Count: 1, Last: start, Vhost: "/"}}
		}, api.VerdictOK},
		"a paused queue and a lost question": {func(f *Facts) {
			f.Paused = []core.PausedQueue{{Vhost: "/"}}
			f.Members[1].Failed = true
		}, api.VerdictUnknown},
	} {
		if v := after(time.Minute, changed(healthy(), changes{c.change})); v.Verdict != api.Warning || v.ClusterVerdict() != c.want {
			t.Errorf("%s: the verdict is %s, and the cluster's %s, want %s", name, v.Verdict, v.ClusterVerdict(), c.want)
		}
	}
}

func TestADeclaredDeploymentHearsNothingOfTheOtherWaysToPair(t *testing.T) {
	foreign := regexp.MustCompile(`(?i)invit|link-[a-z-]*token|their token|seed|generation`)
	for _, c := range states {
		declare := func(f *Facts) { f.Link.Declared, f.Link.Paired = true, true }
		f := changed(healthy(), slices.Concat(changes{declare}, c.changes, changes{declare}))
		for _, p := range after(10*time.Minute, f).Problems {
			if text := fmt.Sprint(p.What, p.Why, p.Remedy, p.Next); foreign.MatchString(text) {
				t.Errorf("%s: %s", p.ID, text)
			}
		}
	}
}

func TestHarmlessStatesAreOK(t *testing.T) {
	for name, c := range map[string]changes{
		"primary":                 nil,
		"standby":                 {asStandby},
		"no standby":              {func(f *Facts) { f.Link = Link{} }},
		"sync":                    {policy(-1, false)},
		"TLS":                     {openPort, func(f *Facts) { f.Port.TLS = true }},
		"an accepted warning":     {openPort, func(f *Facts) { f.Accepted = []string{api.ProblemPlainPort} }},
		"an upgrade":              {func(f *Facts) { f.Version = "0.4.0" }},
		"a running backup":        {backup(1)},
		"an old single backup":    {func(f *Facts) { f.Link.BackupJobs = []BackupJob{{Destination: "/once"}} }},
		"a replaced backup":       {backup(600), func(f *Facts) { f.BackupAge = new(5.0) }},
		"after failback":          {former, func(f *Facts) { f.Link.Readers = append(f.Link.Readers, healthy().Link.Readers...) }},
		"a peer's view of guest":  {on(2, func(f *Facts) { f.Guest = true })},
		"a standby needs no copy": {asStandby, func(f *Facts) { f.BackupAgeMax = time.Hour }},
	} {
		if v := after(time.Minute, changed(healthy(), c)); v.Verdict != api.VerdictOK ||
			v.Quorum != (api.Quorum{Voters: 3, Reachable: 3, Tolerates: 1}) {
			t.Errorf("%s: %+v", name, v.Status)
		}
	}
}

func TestUnknownIsNeverOK(t *testing.T) {
	for name, c := range map[string]changes{
		"a member never answered":    {func(f *Facts) { f.Members[1].Report = nil }},
		"the last question was lost": {func(f *Facts) { f.Members[1].Failed = true }},
		"the lag is not known":       {asStandby, func(f *Facts) { f.Link.Followers[0].CompleteAge = nil }},
	} {
		if v := after(time.Minute, changed(healthy(), c)); v.Verdict != api.VerdictUnknown ||
			len(v.Unknown) != 1 || v.Summary != v.Unknown[0] {
			t.Errorf("%s: %+v", name, v.Status)
		}
	}
}

// A problem is hidden if another one explains it. No combination of problems may hide all of them.
func TestNoCombinationOfStatesIsOK(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		a, b := states[rng.IntN(len(states))], states[rng.IntN(len(states))]
		f, theirs := changed(healthy(), a.changes), changed(healthy(), b.changes)
		theirs.Self = 2
		if f.Members[1].Report.Findings == nil {
			f.Members[1].Report.Findings = Assess(theirs).Findings
		}
		before := fmt.Sprintf("%+v", *f.Members[1].Report)
		if Assess(f).Verdict == api.VerdictOK || len(after(10*time.Second, f).Problems) == 0 {
			t.Fatalf("%s here and %s on node 2: no problem", a.want, b.want)
		}
		if fmt.Sprintf("%+v", *f.Members[1].Report) != before {
			t.Fatalf("%s and %s: the facts were changed", a.want, b.want)
		}
	}
}

func TestAProblemIsReportedAfterItsDelayAndDatedFromItsFirstSighting(t *testing.T) {
	f := changed(healthy(), changes{leaderless, func(f *Facts) { f.Memory.Alarm, f.Version = true, "new" }})
	for d, want := range map[time.Duration]string{
		time.Second:        "memory!",
		10 * time.Second:   "memory! no-leader!",
		7 * 24 * time.Hour: "memory! no-leader! versions-mixed",
	} {
		if v := after(d, f); ids(v.Problems) != want || v.Problems[0].Since != start.UnixMilli() {
			t.Errorf("after %v: %+v, want %s", d, v.Problems, want)
		}
	}
	on(2, leaderless)(f)
	f.Now = start.Add(time.Minute)
	if v := Assess(f); ids(v.Problems) != "no-leader! memory!" || v.Problems[1].Since != f.Now.UnixMilli() {
		t.Errorf("with an earlier finding of another node: %+v", v.Problems)
	}
}

func TestANewFailureIsListedBeforeAnOldWarning(t *testing.T) {
	f := changed(healthy(), changes{openPort})
	f.Earlier, f.Now = Assess(f).Findings, start.Add(time.Hour)
	if got := ids(after(time.Minute, changed(f, changes{dead(3)})).Problems); got != "node-silent port-without-tls" {
		t.Error(got)
	}
}

func TestTheOldReportOfAnUnreachableNodeIsIgnored(t *testing.T) {
	if got := ids(after(time.Minute, changed(healthy(), changes{on(2, stalled), dead(2)})).Problems); got != "node-silent" {
		t.Error(got)
	}
}

func TestAStandbysNodeCountsAsRunningOnlyIfItResponds(t *testing.T) {
	f := changed(healthy(), changes{asStandby, dead(2), func(f *Facts) { f.Members[2].Report = nil }})
	var got []string
	for _, n := range f.Service().Nodes {
		got = append(got, n.State)
	}
	if want := []string{api.NodeRunning, api.NodeUnreachable, api.NodeUnknown}; !slices.Equal(got, want) ||
		f.Service().Quorum.Tolerates >= 0 {
		t.Errorf("states %v, quorum %+v", got, f.Service().Quorum)
	}
}

func TestOnlyAReadyNodeOfAPrimaryIsActive(t *testing.T) {
	for want, c := range map[string]changes{
		"true true primary ":                                    {dead(2)},
		"true false standby this cluster is a standby":          {asStandby},
		"true false fenced this cluster is a former primary":    {fenced},
		"false false primary no quorum: 1 of 3 nodes reachable": {dead(2, 3), leaderless},
		"false false primary group 1 is stalled":                {stalled},
	} {
		s := changed(healthy(), c).Service()
		if got := fmt.Sprintf("%v %v %s %s", s.Ready, s.Active, s.Role, s.Reason); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestAnAlertIsNeverEchoed(t *testing.T) {
	for want, c := range map[string]changes{
		api.ProblemNodeSilent:      {asStandby, dead(2), alert(api.ProblemConfirmsBlocked)},
		api.ProblemConfirmsBlocked: {policy(-1, false), lagging},
		"":                         {openPort, alert(api.ProblemDisk)},
	} {
		v := after(time.Minute, changed(healthy(), c))
		if a := v.Alert(); (a == nil) != (want == "") || (a != nil && a.ID != want) {
			t.Errorf("%+v, want %q", a, want)
		}
	}
}

func TestAPlanListsTheBlockersAndLossesOfAFailover(t *testing.T) {
	for want, c := range map[string]changes{
		"":                     nil,
		"not a standby":        {func(f *Facts) { f.Standby = false }},
		"answered for 4m7s":    {primaryGone},
		"refuses replication":  {primaryGone, rejected},
		"another history":      {on(2, asStandby, halted)},
		"lag is 9s":            {behind},
		"its no-leader":        {alert(api.ProblemNoLeader)},
		"not ready: no quorum": {dead(2, 3), leaderless},
		"has not caught up":    {func(f *Facts) { f.Link.Followers[0].CompleteAge = nil }},
	} {
		p := Plan(changed(healthy(), append(changes{asStandby}, c...)), nil)
		if p.Planned != (want == "") || len(p.Missing) > 1 || !strings.Contains(strings.Join(p.Missing, ""), want) {
			t.Errorf("%+v, want %q", p, want)
		}
	}
	f := changed(healthy(), changes{asStandby})
	f.Link.Followers = append(f.Link.Followers, api.LinkGroup{Group: 2, CompleteAge: new(0.4)})
	p := Plan(f, errors.New("this token may read"))
	if p.Planned || !strings.Contains(p.Missing[0], "this token may read") || p.Source != "01234567" || *p.Loss != 0.4 || *p.Silent != 0.1 {
		t.Errorf("with a token that may not fence: %+v", p)
	}
	for want, automatic := range map[float64][]*api.Failover{
		0: {{Protected: true, AfterSeconds: 3}},
		0.4: {
			{Protected: false, AfterSeconds: 3},
			{Protected: true, AfterSeconds: 3, LossyVhosts: []string{"v"}},
			{Protected: true, AfterSeconds: 0.05}, // the primary has been silent for longer
		},
	} {
		for _, f.Link.Automatic = range automatic {
			if loss := *Plan(f, nil).Loss; loss != want {
				t.Errorf("with %+v the loss is %v seconds, want %v", f.Link.Automatic, loss, want)
			}
		}
	}
}

func TestSkewNamesTheNodesThatNoMajorityConfirms(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		ahead   []time.Duration // each node's clock offset from node 1
		cluster time.Duration
		want    []uint64 // 0 stands for the cluster's time
	}{
		"all agree":            {ahead: []time.Duration{0, time.Second, -time.Second}},
		"another is ahead":     {ahead: []time.Duration{0, 0, day}, want: []uint64{3}},
		"this one is ahead":    {ahead: []time.Duration{0, -day, -day}, cluster: -day, want: []uint64{1}},
		"two are up, and vary": {ahead: []time.Duration{0, day}, want: []uint64{1, 2}},
		"alone":                {ahead: []time.Duration{0}},
		"the cluster is ahead": {ahead: []time.Duration{0, 0, 0}, cluster: day, want: []uint64{0}},
	} {
		f := healthy()
		f.Clocks = Clocks{map[uint64]time.Duration{}, c.cluster}
		for i, d := range c.ahead {
			f.Clocks.Nodes[uint64(i+1)] = d
		}
		if got := Assess(f).Findings; !slices.EqualFunc(got, c.want, func(p api.Problem, id uint64) bool {
			return (id == 0 && p.ID == api.ProblemClusterTime) || (p.ID == api.ProblemClockSkew && p.Node == api.NodeName(id))
		}) {
			t.Errorf("%s: %+v, want %v", name, got, c.want)
		}
	}
}

func TestAClockThatIsAheadHidesNoProblem(t *testing.T) {
	f, theirs := healthy(), start.Add(time.Hour)
	f.Members[1].Report = f.Report(theirs, []api.Problem{
		{ID: api.ProblemBridge, Since: theirs.Add(-time.Minute).UnixMilli()},
		{ID: api.ProblemDisk, Since: theirs.Add(time.Second).UnixMilli()},
	}, 0).OnClock(start)
	if got := Assess(f).Problems; len(got) != 2 {
		t.Errorf("%+v, want both", got)
	}
}

func TestARecordedAddressThatMayNotLeadToTheNodeIsAProblem(t *testing.T) {
	for _, c := range []struct {
		recorded, listen, advertised string
		problem                      bool
	}{
		{"10.0.0.1:7400", "10.0.0.1:7400", "", false},
		{"10.0.0.1:7400", ":7400", "", false},
		{"one:7400", "10.0.0.1:7400", "", false},
		{"proxy:9000", "10.0.0.1:7400", "proxy:9000", false},
		{"10.0.0.1:7400", "10.0.0.1:7410", "", true},
		{"10.0.0.1:7400", "10.0.0.9:7400", "", true},
		{"127.0.0.1:7400", "0.0.0.0:7400", "", true},
	} {
		f := &Facts{Port: PeerPort{Listen: c.listen, Advertised: c.advertised}}
		f.Self = 1
		f.Members = []Member{{ID: 1, Address: c.recorded}, {ID: 2, Address: "10.0.0.2:7400"}}
		if got := misaddressedNode(f); len(got) > 0 != c.problem {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestEveryLimitOfTheStateMachineIsOneProblemForAnHour(t *testing.T) {
	names, fields := map[string]bool{}, reflect.TypeFor[core.Limits]().NumField()
	for i := range fields {
		with := func(o core.Overrun) (w core.Work) {
			reflect.ValueOf(&w.Limits).Elem().Field(i).Set(reflect.ValueOf(o))
			return w
		}
		f := healthy()
		f.Work = map[uint64]core.Work{
			1: with(core.Overrun{Count: 2, Stamp: start.UnixMilli(), Text: "the newer"}),
			2: with(core.Overrun{Count: 3, Stamp: start.UnixMilli() - 5, Text: "the older"}),
		}
		got := Assess(f).Problems
		if len(got) != 1 || !strings.Contains(got[0].Why, "@1: 5,") || !strings.Contains(got[0].Why, "the newer") || got[0].Remedy == "" {
			t.Fatalf("counter %d: problems %+v", i, got)
		}
		names[got[0].About] = true
		if len(after(limitLasts+time.Second, f).Problems) > 0 {
			t.Errorf("counter %d: the problem does not end", i)
		}
	}
	if len(names) != fields {
		t.Errorf("%d counters have the names %v", fields, names)
	}
}

func TestAnOngoingLimitEndsSoonAfterItsLastReport(t *testing.T) {
	f := healthy()
	f.Limits = map[*limits.Limit]limits.Summary{limits.Holds: {Count: 1, Last: start}, limits.Bridges: {Count: 1, Last: start}}
	for d, want := range map[time.Duration]int{0: 2, time.Minute: 1, 2 * time.Hour: 0} {
		if got := after(d, f).Problems; len(got) != want {
			t.Errorf("after %v: problems %+v, want %d", d, got, want)
		}
	}
}

func TestTheLagOfAStandbyIsNeverUnderestimatedAndItsRecordIsBounded(t *testing.T) {
	const seconds = 10 * marksMax
	var p Progress
	for s := range seconds { // entry 100 + s is applied in second s
		p = p.With(start.Add(time.Duration(s)*time.Second), uint64(100+s), 99)
	}
	now := start.Add(seconds * time.Second)
	for s := range seconds {
		if lag := p.Behind(now, uint64(99+s)); lag.Age < time.Duration(seconds-s)*time.Second || lag.Entries != uint64(seconds-s) {
			t.Fatalf("behind second %d: %+v", s, lag)
		}
	}
	if caughtUp := p.With(now, 99+seconds, 99+seconds); len(p) > marksMax || len(caughtUp) > 0 || p.Behind(now, 99+seconds) != (Lag{}) {
		t.Errorf("%d marks, and %d after catching up", len(p), len(caughtUp))
	}
}

func encrypted(f *Facts) { f.Encrypted = true }

// loop adds an ongoing redelivery loop in the queue q, and a finished one in another queue.
func loop(l core.Loop) func(*Facts) {
	l.Vhost = "/"
	l.Queue = "q"
	return func(f *Facts) {
		l.Until = start.Add(time.Hour).UnixMilli()
		f.Loops = []core.Loop{l, {Vhost: "/", Queue: "ended", Until: start.UnixMilli() - 1}}
	}
}
