package session

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// submitted returns the command that reaches the log for cmd.
func submitted(t *testing.T, s *Session, f *fakeGroup, cmd entry.Addressed) entry.Command {
	t.Helper()
	s.Do(cmd)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	return f.last()
}

func refusedWith(cmd entry.Command, code core.Code) bool {
	x, refused := cmd.(*entry.Refuse)
	return refused && x.Code == uint8(code)
}

func TestLineEndsInANameDoNotBypassPermissions(t *testing.T) {
	const notSecret = "^(?!secret)"
	s, f, _, _ := guarded(t, core.PermissionInfo{Configure: notSecret, Write: notSecret, Read: notSecret},
		core.TopicPermissionInfo{User: "u", Vhost: "/", Exchange: "amq.topic", Write: `^mine\.`, Read: `^mine\.`})
	for _, secret := range []string{"\nsecret", "\rsecret", "sec\r\nret"} {
		cmds := []entry.Addressed{
			&entry.QueueDeclare{Name: secret}, &entry.QueueDelete{Name: secret},
			&entry.ExchangeDeclare{Name: secret}, &entry.ExchangeDelete{Name: secret},
		}
		for _, b := range []entry.Binding{
			{Source: secret, Destination: "d"},
			{Source: "s", Destination: secret},
			{Source: "amq.topic\n", Destination: "d", Key: "#"},
		} {
			cmds = append(cmds, &entry.QueueBind{Binding: b}, &entry.QueueUnbind{Binding: b},
				&entry.ExchangeBind{Binding: b}, &entry.ExchangeUnbind{Binding: b})
		}
		for _, cmd := range cmds {
			if got := submitted(t, s, f, cmd); !refusedWith(got, core.CodeAccessRefused) {
				t.Errorf("with %q the log has %T %+v", secret, got, got)
			}
		}
	}
}

func TestUnreadableNamesAreRefusedBeforePermissionsAreChecked(t *testing.T) {
	s, f, _, _ := guarded(t, core.PermissionInfo{})
	for _, name := range []string{"a\x00b", "bell\a", "\xff\xfe", "tab\t", "csi\u009b", strings.Repeat("n", 256)} {
		for _, cmd := range []entry.Addressed{
			&entry.QueueDeclare{Name: name}, &entry.ExchangeDeclare{Name: name}, &entry.Consume{Queue: "q", Tag: name},
		} {
			if got := submitted(t, s, f, cmd); !refusedWith(got, core.CodePreconditionFailed) {
				t.Errorf("%T %q: the log has %+v", cmd, name, got)
			}
		}
	}
}

// oldReplica is a fake replica that holds a queue that an earlier release has declared.
type oldReplica struct {
	Contents
	machine *core.View
}

func (r oldReplica) Has(x Stored) bool { return x.In(r.machine) }

func replicaWithQueue(t *testing.T, name string) oldReplica {
	t.Helper()
	m := core.New(1)
	index := uint64(0)
	ref := entry.Ref{Channel: 1}
	apply := func(node uint64, cmd entry.Command) {
		var incarnation, seq uint64
		if node != 0 {
			incarnation, _, seq = m.Incarnation(node)
			seq++
		}
		index++
		var fx core.Effects
		if err := m.Apply(index, entry.AppendBatch(entry.AppendHeader(nil, 1), node, incarnation, seq, entry.Append(nil, cmd)),
			&fx); err != nil {
			t.Fatal(err)
		}
		for _, e := range fx.List {
			if e.Kind == core.EffectAttached {
				ref.Session, ref.Epoch = e.Session, e.Epoch
			}
		}
	}
	apply(0, &entry.NodeUp{Node: 1, Nonce: 1})
	apply(0, &entry.VhostCreate{ID: "id", Name: "/"})
	apply(1, &entry.Attach{Vhost: "/"})
	apply(1, &entry.ChannelOpen{Ref: ref})
	apply(1, &entry.QueueDeclare{Ref: ref, Name: name})
	return oldReplica{machine: &m.View}
}

func TestAQueueThatAnEarlierVersionStoredStaysUsable(t *testing.T) {
	name := "\x1b" + strings.Repeat("n", 300)
	s, f, _, _ := guarded(t, core.PermissionInfo{Configure: ".*", Write: ".*", Read: ".*"})
	s.group.contents = replicaWithQueue(t, name)
	for name, stored := range map[string]bool{name: true, name + "2": false} {
		for _, cmd := range []entry.Addressed{
			&entry.QueueDeclare{Name: name}, &entry.Consume{Queue: name, Tag: "t"}, &entry.Get{Queue: name}, &entry.QueuePurge{Name: name},
			&entry.QueueBind{Binding: entry.Binding{Source: "x", Destination: name}}, &entry.QueueDelete{Name: name},
		} {
			if got := submitted(t, s, f, cmd); (got.Kind() == cmd.Kind()) != stored {
				t.Errorf("%T of a queue that is stored (%v): the log has %T", cmd, stored, got)
			}
		}
	}
}

func TestPropertiesMustFitOneFrame(t *testing.T) {
	s, f, _, _ := guarded(t, core.PermissionInfo{Write: ".*"})
	for size, fits := range map[int]bool{131052: true, 131053: false} {
		s.Publish(1, false, false, &message.Record{Form: message.FormData, Properties: make([]byte, size)})
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		if refusedWith(f.last(), core.CodePreconditionFailed) == fits {
			t.Errorf("%d bytes: the log has %T", size, f.last())
		}
	}
}
