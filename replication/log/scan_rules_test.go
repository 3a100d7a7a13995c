package log

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"log/slog"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestARecordWithValidChecksumsMustStillMakeSense(t *testing.T) {
	s := &scanner{header: &header{nonce: 7}, offset: 100, chain: 9}
	start := recordHeader{kind: KindBarrier, size: barrierDataBytes}
	for want, records := range map[string][]record{
		"valid": {
			{recordHeader: start, barrier: barrier{7, 100, 100, 9}},
			{recordHeader: recordHeader{kind: KindEntry, index: 1, size: dataBytesMax, entryType: 2}},
		},
		"stale": {
			{recordHeader: recordHeader{kind: KindBarrier}, barrier: barrier{7, 100, 100, 9}},
			{recordHeader: start, barrier: barrier{8, 100, 100, 9}},
			{recordHeader: start, barrier: barrier{7, 108, 100, 9}},
			{recordHeader: start, barrier: barrier{7, 100, 101, 9}},
			{recordHeader: start, barrier: barrier{7, 100, 100, 8}},
		},
		"damaged": {
			{recordHeader: recordHeader{kind: KindHardState, size: 7}},
			{recordHeader: recordHeader{kind: KindEntry}},
			{recordHeader: recordHeader{kind: KindEntry, index: 1, size: dataBytesMax + 1}},
			{recordHeader: recordHeader{kind: KindEntry, index: 1, entryType: 3}},
			{recordHeader: recordHeader{kind: KindTruncate}},
			{recordHeader: recordHeader{kind: KindSnapshot, index: math.MaxUint64}},
		},
	} {
		for _, r := range records {
			r.parse(nil)
			if err := s.checkShape(&r); cmp.Or(facts.If(err == nil, "valid"), facts.If(isDamage(err), "damaged"), "stale") != want {
				t.Errorf("%+v is %s, but the result is %v", r, want, err)
			}
		}
	}
}

// A newer release's segment that was taken for a damaged one would be removed.
func TestANewerFormatIsNotTakenForDamage(t *testing.T) {
	files := killed(t, Write{Entries: testEntries(1, 1, 2, 1, 16)})
	facts.Table{
		"":                          "format 1 opens",
		"byte=4,2 signed":           "format 2",
		"byte=4,2 byte=32,1 signed": "format 2",
		"byte=4,2":                  "format 0 opens damaged",
		"byte=8,0":                  "format 0 opens damaged",
		"byte=16,2 signed":          "format 1", // the header of another segment
		"byte=33,0":                 "format 1 opens damaged",
		"byte=35,1":                 "format 1 opens damaged",
		"byte=39,128":               "format 1 opens damaged",
		"byte=41,1 signed":          "format 1 opens...",
	}.Check(t, func(situation string) string {
		file := bytes.Clone(files[segmentName(1)])
		for word, v := range facts.Words(situation) {
			if word == "signed" {
				binary.LittleEndian.PutUint32(file, checksum(file[4:headerBlock]))
			} else {
				file[v.Numbers()[0]] = byte(v.Numbers()[1])
			}
		}
		o := tolerant(t, diskOf(t, map[string][]byte{segmentName(1): file}), new(Loss))
		o.Damage = damage.NewRegistry(slog.New(slog.DiscardHandler))
		written, _, err := Format(o.FS, o.Dir)
		l, refused := Open(o)
		if refused == nil {
			mustClose(t, l)
		}
		found := o.Damage.Status()
		damaged := len(found.Files) > 0 || found.Repaired > 0
		return facts.Result("format", written, err, facts.If(refused == nil, "opens", facts.If(damaged, "damaged")))
	})
	if written, _, err := Format(vfs.NewMem(), "missing"); written != 0 || err != nil {
		t.Errorf("a missing log has format %d (%v)", written, err)
	}
}

func TestEachInvalidOptionIsRefused(t *testing.T) {
	for i, spoil := range []func(*Options){
		func(o *Options) { o.Dir = "" },
		func(o *Options) { o.SegmentBytes = 64<<10 - 1 },
		func(o *Options) { o.SegmentBytes = 1<<30 + 1 },
		func(o *Options) { o.CheckBytes = -1 },
		func(o *Options) { o.TailBytes = -1 },
		func(o *Options) { o.Fatal = nil },
	} {
		o := Options{Dir: "log", SegmentBytes: 1 << 30, Fatal: func(error) {}}
		valid := o.Validate()
		spoil(&o)
		if valid != nil || o.Validate() == nil {
			t.Errorf("case %d: the valid options give %v, and the invalid ones %v", i, valid, o.Validate())
		}
	}
}
