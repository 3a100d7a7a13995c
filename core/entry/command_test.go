package entry

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// known returns all defined command kinds. The gaps between the ranges are reserved.
func known() []Kind {
	var all []Kind
	for _, r := range [][2]Kind{
		{KindNone + 1, kindEnd},
		{KindUserPut, kindAccessEnd},
		{KindAnswered, kindSessionsEnd},
		{KindNodeAddress, KindNodeAddress + 1},
		{KindLinkAttach, kindLinkEnd},
		{KindVhostPut, kindVhostsEnd},
		{KindParameter, KindParameter + 1},
		{KindNodeAlarm, kindNodesEnd},
		{KindCredit, KindProgress + 1},
		{KindMove, KindQueuePause + 1},
		{KindVhostParameter, KindVhostParameter + 1},
		{KindBrowse, KindSetProtocol + 1},
		{KindAttachEarly, kindEarlyEnd},
		{KindFragmentedPut, kindFragmentsEnd},
		{KindPullOffer, kindPullEnd},
		{KindVhostPlace, kindRelocateEnd},
		{KindRestorePut, kindRestoreEnd},
		{KindRelax, KindRelax + 1},
		{KindDrain, KindEcho + 1},
		{KindAttachLeased, KindReinstate + 1},
		{KindConsumerTimeout, KindClientRules + 1},
		{KindWatchStalls, KindWaiting + 1},
		{KindQuorumRules, KindReplicationMode + 1},
		{KindSubscriberOpen, KindSubscriberSent + 1},
		{KindRetainedRead, KindAttachWill + 1},
		{KindSyncPoint, KindSyncPoint + 1},
		{KindReaderNote, KindPositionSet + 1},
		{KindTally, KindDelayEnd + 1},
		{KindRestoreReplace, KindStreamTruncate + 1},
	} {
		for k := r[0]; k < r[1]; k++ {
			all = append(all, k)
		}
	}
	return all
}

// commands returns a new command of each kind.
func commands(t testing.TB) []Command {
	var all []Command
	for _, k := range known() {
		make := makers[k]
		if make == nil {
			t.Fatalf("kind %d has no maker", k)
		}
		cmd := make()
		if cmd.Kind() != k {
			t.Fatalf("the maker of kind %d makes kind %d", k, cmd.Kind())
		}
		all = append(all, cmd)
	}
	return all
}

// leaf is one field of a command, those of embedded structs included.
type leaf struct {
	name  string
	value reflect.Value
}

func leaves(cmd Command) []leaf {
	var all []leaf
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		for i := range v.NumField() {
			f := v.Field(i)
			if f.Kind() == reflect.Struct {
				walk(f)
				continue
			}
			all = append(all, leaf{v.Type().Field(i).Name, f})
		}
	}
	walk(reflect.ValueOf(cmd).Elem())
	return all
}

// fill sets a field to a non-zero value that depends on n, and that takes several bytes if the type
// allows.
func fill(t testing.TB, l leaf, n int) {
	switch v := l.value; v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(uint64(n%3 + 1))
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(1<<v.Type().Bits() - 1 - uint64(n))
	case reflect.Int64:
		v.SetInt(-1<<62 + int64(n))
	case reflect.String:
		v.SetString(fmt.Sprintf("text\x00%d", n))
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(fmt.Appendf(nil, "bytes\xff%d", n))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, leaf{name: l.name, value: v.Index(0)}, n)
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, leaf{name: l.name, value: v.Field(i)}, n+i)
		}
	default:
		t.Fatalf("field %s: fill does not know %s", l.name, v.Type())
	}
}

func name(cmd Command) string { return reflect.TypeOf(cmd).Elem().Name() }

func full(t testing.TB, cmd Command) Command {
	for n, l := range leaves(cmd) {
		fill(t, l, n)
	}
	return cmd
}

func wantRoundTrip(t *testing.T, cmd Command) {
	t.Helper()
	data := Append([]byte("before"), cmd)
	got, rest, err := Next(append(data[len("before"):], "behind"...))
	if err != nil || string(rest) != "behind" {
		t.Fatalf("%s: %v, %q is left", name(cmd), err, rest)
	}
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", cmd) {
		t.Errorf("%s: %+v came back as %+v", name(cmd), cmd, got)
	}
}

func TestEveryFieldOfEveryCommandRoundTrips(t *testing.T) {
	for _, cmd := range commands(t) {
		wantRoundTrip(t, full(t, cmd))
	}
	for _, cmd := range commands(t) { // setting one field at a time detects swapped fields
		for n, l := range leaves(cmd) {
			fill(t, l, n)
			wantRoundTrip(t, cmd)
			l.value.SetZero()
		}
		wantRoundTrip(t, cmd)
	}
}

func TestACommandTruncatedAnywhereIsMalformed(t *testing.T) {
	for _, cmd := range commands(t) {
		data := Append(nil, full(t, cmd))
		for n := range data {
			if _, _, err := Next(data[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("%s truncated at %d of %d: %v", name(cmd), n, len(data), err)
			}
		}
	}
}

func TestUnknownKindIsUnknown(t *testing.T) {
	for _, k := range []Kind{KindNone, kindEnd, kindAccessEnd, kindSessionsEnd, KindParameter + 1, kindNodesEnd, 255} {
		if _, _, err := Next([]byte{byte(k), 0, 0, 0}); !errors.Is(err, ErrUnknown) {
			t.Errorf("kind %d: %v", k, err)
		}
	}
}

func TestDecodeRefusesAnotherKind(t *testing.T) {
	for _, b := range [][]byte{nil, Append(nil, &End{})} {
		if _, err := Decode(b, &Detach{}); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: %v", b, err)
		}
	}
}

func TestNumbersTooLargeForTheirFieldAreMalformed(t *testing.T) {
	ref := Ref{Session: 1, Epoch: 1}
	prefetch := Append(nil, &Qos{Ref: ref, Prefetch: 5})
	for what, b := range map[string][]byte{
		"channel of 17 bits":  {byte(KindDetach), 1, 1, 0x80, 0x80, 0x04},
		"prefetch of 33 bits": append(prefetch[:len(prefetch)-2], 0x80, 0x80, 0x80, 0x80, 0x10, 0),
		"length of 64 bits":   {byte(KindFragment), 1, 1, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01},
		"varint of 11 bytes":  {byte(KindDetach), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 1, 1},
	} {
		if _, _, err := Next(b); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// hot lists the commands that have specialized decoders and encoders.
var hot = []struct {
	make   func() Command
	decode func([]byte, Command) ([]byte, error)
	append func([]byte, Command) []byte // nil if the command has no specialized encoder
}{
	{func() Command { return new(Publish) },
		func(b []byte, c Command) ([]byte, error) { return DecodePublish(b, c.(*Publish)) }, nil},
	{func() Command { return new(Settle) },
		func(b []byte, c Command) ([]byte, error) { return DecodeSettle(b, c.(*Settle)) },
		func(b []byte, c Command) []byte { return AppendSettle(b, c.(*Settle)) }},
	{func() Command { return new(Written) },
		func(b []byte, c Command) ([]byte, error) { return DecodeWritten(b, c.(*Written)) }, nil},
}

func TestHotCodersAgreeAndAllocateNothing(t *testing.T) {
	for _, h := range hot {
		want, got := full(t, h.make()), h.make()
		data := Append(nil, want)
		buf := make([]byte, 0, 2*len(data))
		n := testing.AllocsPerRun(50, func() {
			if rest, err := h.decode(data, got); err != nil || len(rest) != 0 {
				t.Fatalf("%s: %v, %q is left", name(want), err, rest)
			}
			if h.append != nil {
				buf = h.append(buf[:0], want)
			}
		})
		if n != 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v came back as %+v, with %v allocations", name(want), want, got, n)
		}
		if h.append != nil && !bytes.Equal(buf, data) {
			t.Errorf("%s: %x, Append says %x", name(want), buf, data)
		}
		for n := 1; n < len(data); n++ {
			if _, err := h.decode(data[:n], got); !errors.Is(err, ErrMalformed) {
				t.Errorf("%s truncated at %d of %d: %v", name(want), n, len(data), err)
			}
		}
	}
}

func TestByteFieldsAreViewsThatCannotGrowIntoTheEntry(t *testing.T) {
	data := append(Append(nil, &Publish{Record: []byte("record")}), "behind"...)
	cmd, _, err := Next(data)
	if err != nil {
		t.Fatal(err)
	}
	_ = append(cmd.(*Publish).Record, "overwrites"...)
	if !bytes.HasSuffix(data, []byte("behind")) {
		t.Errorf("%q", data)
	}
}

// A difference means that this code cannot read existing logs, or that released versions cannot
// read its logs.
func TestEncodedBytesNeverChange(t *testing.T) {
	var got strings.Builder
	for _, cmd := range commands(t) {
		fmt.Fprintf(&got, "%d %s\n  zero %x\n", cmd.Kind(), name(cmd), Append(nil, cmd))
		// Title came later, and would change the values of the fields after it.
		for n, l := range slices.DeleteFunc(leaves(cmd), func(l leaf) bool { return l.name == "Title" }) {
			fill(t, l, n)
			fmt.Fprintf(&got, "  %s %x\n", l.name, Append(nil, cmd))
			l.value.SetZero()
		}
	}
	entry := AppendBatch(AppendHeader(nil, 1<<40), 3, 300, 70000, Append(nil, &Tick{}))
	fmt.Fprintf(&got, "entry %x\n", AppendBatch(entry, 1, 0, 0, nil))
	replay := Replay{
		Source:      "source",
		Generation:  Generation{1, "cluster"},
		Group:       2,
		Position:    Position{300, 4, 5},
		Fingerprint: 6,
		Inner:       []byte("inner"),
	}
	fmt.Fprintf(&got, "replay %x\n", AppendReplay(nil, &replay))
	fmt.Fprintf(&got, "title %x\n", Append(nil, &Attach{Connection: "c", Title: "t"}))
	fmt.Fprintf(&got, "rolling hash %x\n", Origin().Next(2, []byte("data")).Next(3, nil).Hash)
	golden.Check(t, "testdata/commands.golden", got.String())
}
