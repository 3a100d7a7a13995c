package system_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// accessOf prints all that a machine knows of users.
func accessOf(m *core.Machine) string {
	return fmt.Sprint(m.Users(), m.Permissions(), m.TopicPermissions(), m.AccessVersion())
}

// filled returns a system group with two users, one of whom has permissions.
func filled(t *testing.T) *coretest.Driver {
	d := coretest.New(t)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7})
	d.Control(&entry.VhostPut{ID: "v1", Name: "/", Groups: 1}, &entry.VhostPut{ID: "v2", Name: "other", Groups: 1})
	d.Batch(1, &entry.UserPut{Name: "zoe", Hash: "h", Algorithm: "a", Tags: "administrator,management"},
		&entry.UserPut{Name: "a"},
		&entry.UserLimits{Name: "zoe", MaxConnections: 3},
		&entry.PermissionSet{User: "zoe", Vhost: "/", Configure: "c", Write: "w", Read: "r"},
		&entry.PermissionSet{User: "a", Vhost: "other", Read: ".*"},
		&entry.TopicPermissionSet{User: "zoe", Vhost: "/", Exchange: "x", Write: "w", Read: "r"},
		&entry.TopicPermissionSet{User: "zoe", Vhost: "/", Exchange: "y"})
	return d
}

func TestUsersAndPermissionsAreListedInOrder(t *testing.T) {
	m := filled(t).Machine
	zoe := core.UserInfo{Name: "zoe", Hash: "h", Algorithm: "a", Tags: []string{"administrator", "management"},
		MaxConnections: 2, MaxChannels: -1, Created: 1, Revised: 1}
	if got := m.Users(); len(got) != 2 || got[0].Name != "a" || !reflect.DeepEqual(got[1], zoe) {
		t.Errorf("users %+v", got)
	}
	if got := m.Permissions(); len(got) != 2 || got[0].User != "a" ||
		got[1] != (core.PermissionInfo{User: "zoe", Vhost: "/", Configure: "c", Write: "w", Read: "r"}) {
		t.Errorf("permissions %+v", got)
	}
	if got := m.TopicPermissions(); len(got) != 2 ||
		got[0] != (core.TopicPermissionInfo{User: "zoe", Vhost: "/", Exchange: "x", Write: "w", Read: "r"}) {
		t.Errorf("topic permissions %+v", got)
	}
}

func TestUsersSurviveARestart(t *testing.T) {
	d := filled(t)
	d.Checkpoint()
	d.Batch(1, &entry.UserDelete{Name: "a"}, &entry.TopicPermissionClear{User: "zoe", Vhost: "/", Exchange: "x"})
	want := accessOf(d.Machine)
	d.Restart()
	if got := accessOf(d.Machine); got != want {
		t.Errorf("after a restart\n%s, before it\n%s", got, want)
	}
}

func TestADeletedUserTakesItsPermissionsAlong(t *testing.T) {
	d := filled(t)
	d.Batch(1, &entry.UserDelete{Name: "zoe"})
	if m := d.Machine; len(m.Users()) != 1 || len(m.Permissions()) != 1 || len(m.TopicPermissions()) != 0 {
		t.Errorf("left: %s", accessOf(m))
	}
	d.Batch(1, &entry.UserPut{Name: "zoe"})
	if got := d.Machine.Users()[1]; got.Created <= 1 || got.MaxConnections != -1 {
		t.Errorf("made anew it is the old user: %+v", got)
	}
}

func TestAPutKeepsLimitsAndTheHashIfAsked(t *testing.T) {
	d := filled(t)
	d.Batch(1, &entry.UserPut{Name: "zoe", KeepHash: true, Tags: "monitoring"})
	if u := d.Machine.Users()[1]; u.Hash != "h" || u.Algorithm != "a" || u.MaxConnections != 2 || u.Tags[0] != "monitoring" {
		t.Errorf("%+v", u)
	}
	d.Batch(1, &entry.UserPut{Name: "zoe", Hash: "new"})
	if u := d.Machine.Users()[1]; u.Hash != "new" || u.Algorithm != "" || len(u.Tags) != 0 {
		t.Errorf("%+v", u)
	}
}

func TestTheFirstUserIsMadeOnce(t *testing.T) {
	d := coretest.New(t)
	first := func(name string) { d.Control(&entry.UserPut{Name: name, FirstIn: "/"}) }
	first("one")
	first("two")
	if u, p := d.Machine.Users(), d.Machine.Permissions(); len(u) != 1 || u[0].Name != "one" || len(p) != 1 ||
		p[0] != (core.PermissionInfo{User: "one", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}) {
		t.Errorf("%+v %+v", u, p)
	}
}

func TestClearedPermissionsAreGone(t *testing.T) {
	d := filled(t)
	d.Batch(1, &entry.TopicPermissionClear{User: "zoe", Vhost: "/"}, &entry.PermissionClear{User: "zoe", Vhost: "/"})
	if m := d.Machine; len(m.Permissions()) != 1 || len(m.TopicPermissions()) != 0 {
		t.Errorf("left: %s", accessOf(m))
	}
}

func TestEveryChangeOfAccessHasAVersionAndAnAnswer(t *testing.T) {
	d := filled(t)
	for _, cmd := range []entry.Command{
		&entry.UserPut{Request: 9, Name: "zoe"}, &entry.UserLimits{Request: 9, Name: "zoe"},
		&entry.PermissionSet{Request: 9, User: "zoe", Vhost: "/"}, &entry.PermissionClear{Request: 9, User: "zoe"},
		&entry.TopicPermissionSet{Request: 9, User: "zoe", Vhost: "/"}, &entry.TopicPermissionClear{Request: 9, User: "zoe"},
		&entry.UserDelete{Request: 9, Name: "zoe"},
	} {
		before := d.Machine.AccessVersion()
		fx := d.Batch(1, cmd)
		if d.Machine.AccessVersion() == before {
			t.Errorf("%T: the version stays", cmd)
		}
		if len(fx) != 1 || fx[0].Kind != core.EffectReply || fx[0].Request != 9 || fx[0].Node != 1 || fx[0].Command != cmd.Kind() {
			t.Errorf("%T: answered with %+v", cmd, fx)
		}
	}
	d.Batch(1, &entry.UserPut{Name: "zoe"})
	for _, cmd := range []entry.Command{
		&entry.UserDelete{Name: "no"}, &entry.UserLimits{Name: "no"}, &entry.PermissionSet{User: "no"}, &entry.PermissionClear{User: "no"},
		&entry.TopicPermissionSet{User: "no"}, &entry.TopicPermissionClear{User: "no"},
		&entry.PermissionSet{User: "zoe", Vhost: "no"}, &entry.TopicPermissionSet{User: "zoe", Vhost: "no"},
	} {
		before := accessOf(d.Machine)
		fx := d.Batch(1, cmd)
		if len(fx) != 1 || fx[0].Kind != core.EffectRefused || fx[0].Code != core.CodeNotFound || accessOf(d.Machine) != before {
			t.Errorf("%T of a user or vhost that is not there: %+v", cmd, fx)
		}
	}
}

func TestParametersAreKeptAndProtectVhosts(t *testing.T) {
	d := coretest.New(t)
	d.Control(&entry.VhostPut{ID: "v1", Name: "/", Groups: 1}, &entry.VhostPut{ID: "v2", Name: "w", Groups: 1},
		&entry.Parameter{Name: "b", Value: "1"}, &entry.Parameter{Name: "a", Value: "2"}, &entry.Parameter{Name: "b", Value: "3"},
		&entry.Parameter{Name: "c", Value: "4"}, &entry.Parameter{Name: "c"}, &entry.Parameter{Name: "never set"},
		&entry.Parameter{Vhost: "v1", Name: core.ParameterProtected, Value: "true"}, &entry.Parameter{Vhost: "none", Name: "x", Value: "x"})
	d.Restart()
	if got := fmt.Sprint(d.Machine.Parameters()); got != "[{a 2} {b 3}]" {
		t.Errorf("parameters %s", got)
	}
	tombstone := func(id string) core.Code { return d.Control(&entry.VhostBury{Request: 1, ID: id})[0].Code }
	if code := tombstone("v1"); code != core.CodePreconditionFailed {
		t.Errorf("a protected vhost is deleted: %v", code)
	}
	if v, ok := d.Machine.RegisteredVhost("/"); !ok || !v.Protected {
		t.Errorf("%+v, want a protected one", v)
	}
	d.Control(&entry.Parameter{Vhost: "v1", Name: core.ParameterProtected})
	if code := tombstone("v1"); code != core.CodeOK {
		t.Errorf("a vhost that is not protected any more stays: %v", code)
	}
}

func TestTheListOfSitesTakesOnlyNewerRevisions(t *testing.T) {
	d := coretest.New(t)
	for _, step := range [][2]string{{"02 b", "02 b"}, {"02 c", "02 b"}, {"01 c", "02 b"}, {"03 a", "03 a"}} {
		d.Control(&entry.Parameter{Name: core.ParameterSites, Value: step[0]})
		if got := d.Machine.Parameter("", core.ParameterSites); got != step[1] {
			t.Errorf("after %q, the value is %q", step[0], got)
		}
	}
}
