package stomp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// newParser returns a parser that admits every frame with a body of at most bodyMax bytes.
func newParser(version string, bodyMax int) parser {
	return parser{
		version: version,
		admit:   func(*frame) *fault { return nil },
		checkBody: func(_ *frame, size int) *fault {
			if size > bodyMax {
				return fatal(titleTooLarge, "the body is too large")
			}
			return nil
		},
	}
}

// parseInPieces returns a description of each frame in input, and of the error that ends it.
func parseInPieces(t *testing.T, input []byte, piece int) (seen []string) {
	const bodyMax = 100
	p := newParser(version12, bodyMax)
	var buffer []byte
	for more := range slices.Chunk(input, piece) {
		buffer = append(buffer, more...)
		for {
			f, taken, err := p.next(buffer)
			if err != nil {
				return append(seen, err.text)
			}
			buffer = buffer[taken:]
			if f == nil {
				break
			}
			seen = append(seen, fmt.Sprintf("%q %q %q", f.command, f.headers, f.body))
		}
		if len(buffer) >= headBytesMax || p.buffered() > bodyMax {
			t.Fatalf("the parser holds %d bytes of a head and %d of a body", len(buffer), p.buffered())
		}
	}
	return seen
}

// FuzzParser checks that the frames do not depend on how the input is divided into reads.
func FuzzParser(f *testing.F) {
	for _, input := range []string{
		"\n\r\nSEND\r\na\\c:\\n\\\\\r\na\\c:2\r\n\r\nbody\x00\nX\n\n\x00",
		"SEND\ncontent-length:3\n\na\x00b\x00SEND\ncontent-length:0\n\n\x00",
		"SEND\ncontent-length:9223372036854775807\n\n",
		"SEND\n\n" + strings.Repeat("x", 101) + "\x00",
		"SEND\na:\\\n\n\x00",
	} {
		f.Add([]byte(input), uint8(0))
	}
	f.Fuzz(func(t *testing.T, input []byte, piece uint8) {
		whole := parseInPieces(t, input, len(input)+1)
		pieces := parseInPieces(t, input, int(piece)+1)
		if !slices.Equal(whole, pieces) {
			t.Errorf("in one read %v, in several %v", whole, pieces)
		}
	})
}

// FuzzHeader checks that no header can add a line to a frame, and that STOMP 1.2 keeps every byte.
func FuzzHeader(f *testing.F) {
	f.Add("a:\n", "\\c\r\n\nb:c\r")
	f.Add("a", "\x00ERROR")
	f.Fuzz(func(t *testing.T, name, value string) {
		sent := frame{command: "MESSAGE", headers: []header{{"x" + name, value}}}
		for _, version := range []string{version10, version11, version12} {
			p := newParser(version, 0)
			b := append(appendHead(nil, &sent, version), 0)
			got, taken, err := p.next(b)
			switch {
			case len(b) > headBytesMax:
			case err != nil || taken != len(b) || len(got.headers) > 1:
				t.Errorf("%s: %q is read as %v, %v", version, b, got, err)
			case version == version12 && !strings.Contains(name+value, "\x00") && !slices.Equal(got.headers, sent.headers):
				t.Errorf("%q is read as %q", sent.headers, got.headers)
			}
		}
	})
}
