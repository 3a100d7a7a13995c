package log

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// The golden file pins the encoding of a segment's header and records, for formatVersion.
func TestSegmentsKeepTheirFormat(t *testing.T) {
	var now strings.Builder
	say := func(what string, b []byte) { fmt.Fprintf(&now, "%d %s %s\n", formatVersion, what, golden.Hex(b)) }
	h := header{
		id: 1, nonce: 0x1122334455667788,
		groups: []groupState{{group: 2, term: 3, vote: 4, commit: 5, truncated: position{6, 7}, last: position{8, 9}}},
		seals:  []seal{{id: 10, end: 11, chain: 12}},
	}
	say("header", h.encode())
	at := make([]byte, barrierDataBytes)
	barrier{nonce: h.nonce, offset: 13, durable: 14, chain: 15}.put(at)
	long := bytes.Repeat([]byte("long"), chunkBytes/2) // two chunks
	for _, r := range []struct {
		kind Kind
		data []byte
	}{
		{KindBarrier, at},
		{KindEntry, []byte("data")},
		{KindHardState, make([]byte, 8)},
		{KindTruncate, nil},
		{KindSnapshot, nil},
		{KindEntry, long},
	} {
		rh := recordHeader{generation: h.generation(), kind: r.kind, entryType: 1, group: 16, index: 17, term: 18}
		var buf buffer
		buf.add(&rh, h.barrierSeed(), r.data)
		b := slices.Concat(buf.pieces()...)
		say(r.kind.String(), append(b[:recordHeaderBytes:recordHeaderBytes], bytes.Replace(b[recordHeaderBytes:], long, nil, 1)...))
	}
	golden.Check(t, "testdata/format.golden", now.String())
}
