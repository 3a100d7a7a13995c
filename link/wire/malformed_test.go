package wire

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

// A checksum shows only that a frame has arrived as it was sent.
func TestAMalformedFrameWithAValidChecksumIsRefused(t *testing.T) {
	const rest = "\x00\x00\x00\x00\x00\x00\x00\x00\x00" // of a header, after its status
	const head, hashes = "h\x01" + rest, "0123456789abcdef"
	for frames, valid := range map[string]bool{
		head + " z":                             true,
		"h\x04" + rest + " z":                   true,
		head + " e\x02\x01" + hashes + " z":     true,
		"e\x01" + rest + " z":                   false,
		"h\x00" + rest + " z":                   false,
		"h\x05" + rest + " z":                   false,
		"h\x01" + rest[1:] + " z":               false,
		"h\x01\x09a z":                          false,
		"h z":                                   false,
		head + "\x00 z":                         false,
		head + " e\x02\x01" + hashes[1:] + " z": false,
		head + " z\x00":                         false,
		head + " " + head + " z":                false,
	} {
		var stream bytes.Buffer
		w := &Writer{w: &stream}
		w.write([]byte(magic))
		for frame := range strings.SplitSeq(frames, " ") {
			_ = w.frame(frame[0], []byte(frame[1:]), nil)
		}
		r, err := NewReader(&stream)
		for err == nil {
			_, err = r.Next()
		}
		if errors.Is(err, io.EOF) {
			_, err = r.Next()
		}
		if errors.Is(err, io.EOF) != valid || errors.Is(err, ErrDamaged) == valid {
			t.Errorf("%q ends with %v", frames, err)
		}
	}
}
