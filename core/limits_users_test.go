package core_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// withQuotas returns an audited state machine with the vhost "/".
func withQuotas(t *testing.T, quotas entry.Quotas) *coretest.Driver {
	d := started(t)
	d.Audit = (*core.Machine).Audit
	d.Control(&quotas)
	return d
}

// willOf returns a will with a body of that many bytes, or nil for 0.
func willOf(bytes int) []byte {
	if bytes == 0 {
		return nil
	}
	return topicRecord("gone", strings.Repeat("x", bytes))
}

// attachOf returns the attach of a persistent subscriber session. user may be NAME/OWNER.
func attachOf(user, id string, willBytes int) *entry.AttachWill {
	x := &entry.AttachWill{WillBytes: uint32(len(willOf(willBytes)))}
	x.Attach = entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + id, Expiry: 3600}
	x.User, x.Owner, _ = strings.Cut(user, "/")
	return x
}

func attachDevice(t *testing.T, d *coretest.Driver, attach entry.Command) entry.Ref {
	t.Helper()
	effects := d.Batch(1, attach)
	for _, e := range only(effects, core.EffectAttached) {
		return entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: entry.ChannelReliable}
	}
	t.Fatalf("the attach has the effects %s", formatted(effects))
	return entry.Ref{}
}

// connectDevice opens a subscriber session, whose will has a delay of an hour.
func connectDevice(t *testing.T, d *coretest.Driver, user, id string, willBytes int) entry.Ref {
	t.Helper()
	own := attachDevice(t, d, attachOf(user, id, willBytes))
	effects := d.Batch(1, &entry.SubscriberOpen{Ref: own, Will: willOf(willBytes), WillDelay: 3600})
	if len(only(effects, core.EffectRefused)) > 0 {
		t.Fatalf("the session was not opened: %s", formatted(effects))
	}
	return own
}

// wantOverQuota checks that a command has no effect but a refusal that names a setting.
func wantOverQuota(t *testing.T, d *coretest.Driver, cmd entry.Command, setting string) {
	t.Helper()
	effects := d.Batch(1, cmd)
	if len(effects) != 1 || effects[0].Code != core.CodeResourceError || !strings.Contains(effects[0].Text, setting) {
		t.Fatalf("the effects are %s, want a refusal that names %s", formatted(effects), setting)
	}
}

// retainAs publishes retained messages, each given as TOPIC or TOPIC=BODY, and returns the number
// that the user's quota has refused.
func retainAs(d *coretest.Driver, own entry.Ref, messages ...string) (refused int) {
	for _, text := range messages {
		name, body, hasBody := strings.Cut(text, "=")
		if !hasBody {
			body = "x"
		}
		for _, e := range d.Batch(1, &entry.Publish{Ref: own, Retain: true, Record: topicRecord(name, body)}) {
			if e.Kind == core.EffectNacked && e.Name == core.NackUserRetained {
				refused++
			}
		}
	}
	return refused
}

func retainedCount(d *coretest.Driver) int {
	v, _ := d.Machine.Vhost("/")
	return v.Retained
}

func TestAUserAtTheQuotaOfRetainedMessagesCanReplaceAndClearThem(t *testing.T) {
	d := withQuotas(t, entry.Quotas{Retained: 2, RetainedBytes: 3500})
	user, namesake := connectDevice(t, d, "u", "a", 0), connectDevice(t, d, "u/issuer", "b", 0)
	body := func(n int) string { return "=" + strings.Repeat("x", n) }
	step := func(what string, own entry.Ref, refused, count int, messages ...string) {
		t.Helper()
		if got := retainAs(d, own, messages...); got != refused || retainedCount(d) != count {
			t.Fatalf("%s: %d were refused and %d are retained, want %d and %d", what, got, retainedCount(d), refused, count)
		}
	}
	step("a third topic", user, 1, 2, "a", "b", "c")
	step("another user", namesake, 0, 3, "n")
	step("a topic is cleared for another", user, 0, 3, "b=", "c")
	step("a replacement that fits", user, 0, 3, "a"+body(3000))
	step("a replacement that does not fit", user, 1, 3, "c"+body(2000))
	step("a small replacement", user, 0, 3, "c"+body(900))
	d.Control(&entry.Quotas{Retained: 1, RetainedBytes: 1})
	step("replacements above lowered quotas", user, 0, 3, "a"+body(3000), "c", "n")
	step("a new topic above a lowered quota", namesake, 1, 3, "m")
	user.Channel = entry.ChannelBestEffort
	step("no outdated message stays at QoS 0", user, 0, 2, "c"+body(2000), "d")
	if got := d.Machine.Work().Limits.UserRetained; got.Count != 5 || got.Text != "user 'u' in vhost '/'" {
		t.Errorf("the report is %+v", got)
	}
}

func TestARetainedWillAndALargeBodyCountTowardsTheirUser(t *testing.T) {
	d := withQuotas(t, entry.Quotas{Retained: 1, RetainedBytes: 2000})
	own := attachDevice(t, d, attachOf("u/issuer", "a", 0))
	d.Batch(1, &entry.SubscriberOpen{Ref: own, Will: willOf(1), WillRetain: true}, &entry.Detach{Ref: own})
	d.Control(&entry.Tick{})
	if retainAs(d, connectDevice(t, d, "u/issuer", "a", 0), "a") != 1 {
		t.Error("the will was not counted")
	}
	own = connectDevice(t, d, "u", "b", 0)
	d.Batch(1, &entry.Fragment{Ref: own, Piece: make([]byte, 2000)},
		&entry.Publish{Ref: own, Retain: true, Fragmented: true, Record: topicRecord("large", "x")})
	if retainedCount(d) != 1 {
		t.Error("the first piece was not counted")
	}
}

func TestAWillAboveAQuotaIsRefusedBeforeItsAttachChangesASession(t *testing.T) {
	d := withQuotas(t, entry.Quotas{Wills: 2, WillBytes: 5000})
	d.Batch(1, &entry.Detach{Ref: connectDevice(t, d, "u", "delayed", 3000)})
	connectDevice(t, d, "u", "without", 0)
	wantOverQuota(t, d, attachOf("u", "second", 3000), "mqtt-will-bytes-per-user-max")
	second := connectDevice(t, d, "u", "second", 10)
	wantOverQuota(t, d, attachOf("u", "third", 10), "mqtt-wills-per-user-max")
	connectDevice(t, d, "other", "third", 10)
	clean := attachOf("u", "without", 10)
	clean.Expect = entry.ExpectNew
	wantOverQuota(t, d, clean, "mqtt-wills-per-user-max")
	wantOverQuota(t, d, attachOf("u", "without", 1500), "mqtt-wills-per-user-max")

	d.Batch(1, &entry.SubscriberUpdate{Ref: second, CancelWill: true})
	connectDevice(t, d, "u", "fourth", 10)
	d.Control(&entry.Quotas{Wills: 1, WillBytes: 1})
	connectDevice(t, d, "u", "delayed", 3000) // no larger than the will that it replaces
	connectDevice(t, d, "u", "without", 10)   // small, and the session is resumed
	if got := d.Machine.Work().Limits.Wills.Count; got != 4 {
		t.Errorf("%d refusals are reported", got)
	}
}

func TestConcurrentConnectionsCannotExceedTheQuotaOfWills(t *testing.T) {
	d := withQuotas(t, entry.Quotas{Wills: 1})
	late := attachDevice(t, d, attachOf("u", "late", 10))
	connectDevice(t, d, "u", "early", 10)
	wantOverQuota(t, d, &entry.SubscriberOpen{Ref: late, Will: willOf(10)}, "mqtt-wills-per-user-max")
	d.Batch(1, &entry.Detach{Ref: late})
	if _, exists := d.Machine.NamedSession("/", "u", entry.SubscriberPrefix+"late"); exists {
		t.Error("the refused client has left a session")
	}
}

func TestAUserAtTheQuotaOfParkedSessionsCanResumeThem(t *testing.T) {
	const setting = "parked-sessions-per-user-max"
	d := withQuotas(t, entry.Quotas{ParkedSessions: 2})
	for _, own := range []entry.Ref{connectDevice(t, d, "u", "a", 0), connectDevice(t, d, "u", "b", 0), connectDevice(t, d, "u", "c", 0)} {
		d.Batch(1, &entry.Detach{Ref: own})
	}
	wantOverQuota(t, d, attachOf("u", "d", 0), setting)
	if e := d.Batch(1, &entry.Attach{Vhost: "/", User: "u", Key: "amqp", Expiry: 60}); e[0].Code != core.CodeNotAllowed {
		t.Errorf("an AMQP client gets %s", formatted(e))
	}
	transient := attachOf("u", "d", 0)
	transient.Expiry = 0
	attachDevice(t, d, transient)
	wantOverQuota(t, d, attachOf("u", "d", 0), setting)
	connectDevice(t, d, "other", "e", 0)
	connectDevice(t, d, "u", "a", 0)
	connectDevice(t, d, "u", "b", 0)
	connectDevice(t, d, "u", "d", 0)

	all := attachOf("u", "f", 0)
	all.SessionsMax = 4
	wantOverQuota(t, d, all, "session limit (4)")
}

func TestQuotasHoldAfterARestartAFailoverAndAMove(t *testing.T) {
	quotas := entry.Quotas{ParkedSessions: 1, Wills: 1, Retained: 1}
	d := withQuotas(t, quotas)
	own := connectDevice(t, d, "u", "a", 10)
	retainAs(d, own, "a")
	d.Batch(1, &entry.Detach{Ref: own})
	check := func(d *coretest.Driver) {
		t.Helper()
		wantOverQuota(t, d, attachOf("u", "b", 0), "parked-sessions-per-user-max")
		transient := attachOf("u", "b", 10)
		transient.Expiry = 0
		wantOverQuota(t, d, transient, "mqtt-wills-per-user-max")
		own := connectDevice(t, d, "u", "a", 10)
		if retainAs(d, own, "b") != 1 {
			t.Error("a second message was retained")
		}
		d.Batch(1, &entry.Detach{Ref: own})
	}
	d.Restart()
	check(d)
	d.Promote()
	d.Control(&entry.NodeUp{Node: 1, Nonce: 8}, &entry.LeaderUp{Node: 1, Term: 9})
	check(d)
	to := coretest.New(t)
	to.Control(&quotas)
	relocate(d, to, "")
	check(to)
}

func TestARestoredRetainedMessageKeepsItsUser(t *testing.T) {
	d := started(t)
	retainAs(d, connectDevice(t, d, "u/issuer", "a", 0), "a")
	to := restoreTarget(t, d.Stamp)
	restoreInto(to, salvaged(t, d, &core.Salvage{}), rand.New(rand.NewPCG(1, 1)))
	found, _ := to.Machine.Retained(core.RetainedSearch{Vhost: "copy", Exchange: "amq.topic"}, 9)
	if !slices.ContainsFunc(found.Messages, func(x core.RetainedInfo) bool { return x.User == "u" }) {
		t.Errorf("the restored messages are %+v", found.Messages)
	}
}

func TestTheDefaultQuotasFitAFleetAndBoundLargeWills(t *testing.T) {
	q := core.DefaultQuotas()
	const devices, retained = 100_000, 500_000
	if min(q.ParkedSessions, q.Wills) < devices || q.WillBytes < devices<<10 || q.Retained < retained || q.RetainedBytes < retained<<12 {
		t.Errorf("%+v is too low for a fleet with wills of 1 KiB, and retained messages of 4 KiB", q)
	}
	if q.WillBytes > 2500*60_000 || core.New(1).Quotas() != q {
		t.Errorf("a new group has the quotas %+v", core.New(1).Quotas())
	}
}
