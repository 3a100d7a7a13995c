package core

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/core/message"
)

// leaves calls visit with a path and a setter for each scalar within v. It allocates the pointers
// and slices on the way only when the setter is called.
func leaves(t *testing.T, path string, typ reflect.Type, reach func() reflect.Value, visit func(path string, set func())) {
	switch typ.Kind() {
	case reflect.Struct:
		for i := range typ.NumField() {
			if typ == reflect.TypeFor[Event]() && !typ.Field(i).IsExported() {
				continue // the event's encoded headers, which coretest.Driver compares
			}
			leaves(t, path+"."+typ.Field(i).Name, typ.Field(i).Type, func() reflect.Value { return reach().Field(i) }, visit)
		}
	case reflect.Pointer:
		leaves(t, path, typ.Elem(), func() reflect.Value {
			v := reach()
			v.Set(reflect.New(typ.Elem()))
			return v.Elem()
		}, visit)
	case reflect.Slice:
		leaves(t, path, typ.Elem(), func() reflect.Value {
			v := reach()
			v.Set(reflect.MakeSlice(typ, 2, 2))
			return v.Index(1)
		}, visit)
	case reflect.Bool:
		visit(path, func() { reach().SetBool(true) })
	case reflect.String:
		visit(path, func() { reach().SetString("text") })
	case reflect.Int, reflect.Int32, reflect.Int64:
		visit(path, func() { reach().SetInt(-1 << (typ.Bits() - 1)) })
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		visit(path, func() { reach().SetUint(1<<typ.Bits() - 1) })
	case reflect.Interface:
		visit(path, func() { reach().Set(reflect.ValueOf("value")) })
	default:
		t.Fatalf("%s: the test cannot set a %v", path, typ)
	}
}

// roundTrips checks that each field of T survives its encoding alone, except those that are left
// out.
func roundTrips[T any](t *testing.T, code func(*codec.Coder, *T), leftOut func(path string) bool) {
	var sent T
	leaves(t, reflect.TypeFor[T]().Name(), reflect.TypeFor[T](), func() reflect.Value {
		return reflect.ValueOf(&sent).Elem()
	}, func(path string, set func()) {
		var received T
		sent = received
		set()
		out := codec.Coder{Encoding: true}
		code(&out, &sent)
		in := codec.Coder{Buf: out.Buf}
		code(&in, &received)
		if in.Err != nil || len(in.Buf) > 0 || reflect.DeepEqual(sent, received) == leftOut(path) {
			t.Errorf("%s (left out: %v): sent %+v, received %+v, %v", path, leftOut(path), sent, received, in.Err)
		}
	})
}

func TestEveryFieldReachesAFedNode(t *testing.T) {
	applied := regexp.MustCompile(`Step\.Applied$`).MatchString // the receiver sets it
	roundTrips(t, func(c *codec.Coder, e *Effect) { effect.CodeEffect(c, e, true) }, applied)
	roundTrips(t, codeTap, applied)
	roundTrips(t, effect.CodeStep, applied)
	roundTrips(t, func(c *codec.Coder, e *Event) {
		codeEvent(c, e)
		e.Headers, e.encoded = e.AllHeaders(), nil
	}, applied)
	roundTrips(t, codeStreamEnd, applied)
	inLink := regexp.MustCompile(`Link\.(Role|Fence|Guard|Confirms)`)
	roundTrips(t, codeSummary, func(path string) bool { return strings.Contains(path, ".Link.") && !inLink.MatchString(path) })
}

// fedSample is sample data for a node without a replica, with an item of each kind.
func fedSample(withBodies bool) (effects, bodies []byte) {
	delivery := func(loc message.Loc, body string) Effect {
		return Effect{Kind: EffectDelivered, Node: 2, Session: 1, Content: Content{Loc: loc, Size: uint32(len(body)), Record: []byte(body)}}
	}
	f := Feeds{index: 7, briefs: []uint64{2}, grown: []grownFor{{2, StreamEnd{1, 5}}}, others: Effects{
		List: []Effect{
			delivery(10, "first"), delivery(10, "first"), delivery(20, "second"),
			{
				Kind:    EffectReturned,
				Node:    2,
				Content: Content{Record: []byte("returned"), Extra: &Extra{Step: &Step{}, Deaths: make([]Death, 1)}},
			},
			{Kind: EffectStatus, Node: 2, Status: &SessionStatus{Channels: make([]ChannelStatus, 1)}},
		},
		Steps:  []*Step{{Kind: StepAccepted, Node: 2}},
		Events: []Event{{Node: 2, Headers: message.Table{{Key: "name", Value: "q"}}}},
		Taps:   []Tap{{Node: 2, Routed: []string{"q"}}},
	}}
	f.summarize(New(1))
	return f.Encode(2, withBodies)
}

func TestABodyIsSentOnceAndMayBeMissing(t *testing.T) {
	effects, bodies := fedSample(true)
	without, _ := fedSample(false)
	if string(bodies) != "firstsecond" {
		t.Errorf("the bodies are %q", bodies)
	}
	for _, c := range []struct {
		effects, bodies []byte
		want            string
	}{
		{effects, bodies, `["first" "first" "second" "returned" ""]`},
		{effects, nil, `["" "" "" "returned" ""]`},
		{without, nil, `["" "" "" "returned" ""]`},
	} {
		var fx Effects
		_, _, err := DecodeEffects(&fx, c.effects, c.bodies)
		var records [][]byte
		for _, e := range fx.List {
			records = append(records, e.Record)
		}
		if got := fmt.Sprintf("%q", records); err != nil || got != c.want {
			t.Errorf("the records are %s, not %s: %v", got, c.want, err)
		}
	}
}

func FuzzDecodeEffects(f *testing.F) {
	effects, bodies := fedSample(true)
	f.Add(effects, bodies)
	f.Add(effects, []byte{})
	f.Fuzz(func(t *testing.T, effects, bodies []byte) {
		var fx Effects
		if _, _, err := DecodeEffects(&fx, effects, bodies); err != nil {
			return
		}
		for _, e := range fx.List {
			out := codec.Coder{Encoding: true}
			effect.CodeEffect(&out, &e, true)
			in, again := codec.Coder{Buf: out.Buf}, Effect{}
			if len(e.Record) == 0 {
				e.Record = nil
			}
			effect.CodeEffect(&in, &again, true)
			if in.Err != nil || !reflect.DeepEqual(e, again) {
				t.Fatalf("%+v has become %+v: %v", e, again, in.Err)
			}
		}
	})
}
