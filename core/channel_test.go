package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func refuse(code core.Code) *entry.Refuse {
	return &entry.Refuse{Ref: ref, Command: entry.KindPublish, Code: uint8(code), Text: "no"}
}

func TestARefusedCommandFailsItsChannelInItsPlace(t *testing.T) {
	d := started(t)
	d.Batch(1, &entry.ConfirmSelect{Ref: ref})
	fx := d.Batch(1, publish("before"), refuse(core.CodeAccessRefused), publish("after"))
	if got := only(fx, core.EffectRefused); len(got) != 1 || got[0].Code != core.CodeAccessRefused || got[0].Text != "no" ||
		got[0].Command != entry.KindPublish || got[0].Channel != 1 {
		t.Errorf("refused: %+v", got)
	}
	if got := only(fx, core.EffectConfirmed); len(got) != 1 || got[0].Count != 1 {
		t.Errorf("confirmed: %+v, want the publish before", got)
	}
	if n := coretest.Queues(&d.Machine.View, "/")[0].Ready; n != 1 {
		t.Errorf("%d messages, want the one before", n)
	}
}

func TestAHardRefusalFailsTheSessionWhoseChannelIsNotOpen(t *testing.T) {
	d := started(t)
	x := refuse(core.CodeNotAllowed)
	x.Channel, x.Command = 2, entry.KindChannelOpen
	if got := only(d.Batch(1, x, publish("after")), core.EffectRefused); len(got) != 1 || got[0].Code != core.CodeNotAllowed {
		t.Errorf("refused: %+v", got)
	}
	if n := coretest.Queues(&d.Machine.View, "/")[0].Ready; n != 0 {
		t.Errorf("%d messages entered after it", n)
	}
	soft := refuse(core.CodeAccessRefused)
	soft.Channel = 2
	if fx := started(t).Batch(1, soft); len(fx) != 0 {
		t.Errorf("a soft refusal for a channel that is not open: %+v", fx)
	}
}

func TestARefusalWithAnUnknownCodeIsAnInternalError(t *testing.T) {
	for _, code := range []core.Code{core.CodeOK, 200} {
		if got := only(started(t).Batch(1, refuse(code)), core.EffectRefused); len(got) != 1 || got[0].Code != core.CodeInternalError {
			t.Errorf("code %d: %+v", code, got)
		}
	}
}
