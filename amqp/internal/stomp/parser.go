package stomp

import (
	"bytes"
	"math"
	"strings"
)

const (
	// headBytesMax limits the command and the headers of a frame. It leaves room for a large token.
	headBytesMax = 128 << 10
	// headersMax limits the headers of a frame, including repeated ones.
	headersMax = 256
	// ignoredBodyMax limits the body of a frame that does not publish it.
	ignoredBodyMax = 4 << 10
)

// parser splits the client's bytes into frames. It examines each byte a constant number of times,
// however the input is divided. A frame's head stays in the caller's buffer until it is complete.
type parser struct {
	version string // "" until it is negotiated
	// admit is called with each frame before its body is read.
	admit func(*frame) *fault
	// checkBody is called with the announced size of a frame's body, and again as the body arrives.
	checkBody func(f *frame, size int) *fault

	scanned int    // bytes of the incomplete head that are known not to end it
	current *frame // the frame whose body is incomplete
	length  int    // its content-length, or -1
}

// next consumes bytes from the start of b, and returns a frame if they complete one. The frame's
// body may refer to b. The parser is unusable after an error.
func (p *parser) next(b []byte) (f *frame, taken int, err *fault) {
	if p.current == nil {
		taken = len(b) - len(bytes.TrimLeft(b, "\r\n\x00")) // heartbeats and padding
		size := p.headSize(b[taken:])
		if size == 0 && len(b)-taken >= headBytesMax {
			return nil, 0, fatal(titleTooLarge, "the headers of a frame exceed %d bytes: move large values to the body", headBytesMax)
		}
		if size == 0 {
			return nil, taken, nil
		}
		if err := p.begin(string(b[taken : taken+size])); err != nil {
			return nil, 0, err
		}
		taken += size
	}
	f, n, err := p.body(b[taken:])
	return f, taken + n, err
}

// headSize returns the size of b up to its first empty line or NUL, or 0 if it has neither.
func (p *parser) headSize(b []byte) int {
	for ; p.scanned < min(len(b), headBytesMax); p.scanned++ {
		i := p.scanned
		if b[i] == 0 || (b[i] == '\n' && (b[i-1] == '\n' || (b[i-1] == '\r' && b[i-2] == '\n'))) { // b[0] is no line end
			p.scanned = 0
			return i + 1
		}
	}
	return 0
}

// begin parses a frame's head, and prepares for its body.
func (p *parser) begin(head string) *fault {
	if strings.HasSuffix(head, "\x00") {
		return fatal(titleMalformed, "a NUL byte precedes the empty line that ends the headers: is this a STOMP client?")
	}
	count := strings.Count(head, "\n") - 2
	if count > headersMax {
		return fatal(titleTooLarge, "a frame has %d headers, at most %d are allowed", count, headersMax)
	}
	line, rest, _ := strings.Cut(head, "\n")
	f := &frame{command: strings.TrimSuffix(line, "\r"), headers: make([]header, 0, count), size: len(head)}
	for range count {
		line, rest, _ = strings.Cut(rest, "\n")
		if err := p.header(f, strings.TrimSuffix(line, "\r")); err != nil {
			return err
		}
	}
	p.length = -1
	if f.has("content-length") {
		p.length = int(f.number("content-length", 0, math.MaxInt))
	}
	if f.invalid != nil {
		return fatal(titleMalformed, "%s", f.invalid.text)
	}
	if err := p.admit(f); err != nil {
		return err
	}
	p.current = f
	return p.checkBody(f, max(p.length, 0))
}

// header adds a header line to f, unless it repeats a name. Libraries disagree on whether CONNECT
// is escaped, so before the login a value with an undefined escape sequence is taken literally.
func (p *parser) header(f *frame, line string) *fault {
	name, value, ok := strings.Cut(line, ":")
	if !ok {
		return fatal(titleMalformed, "a header line of %.32q has no colon", f.command)
	}
	if p.version == version10 {
		value = strings.TrimLeft(value, " ")
	} else {
		var nameOK, valueOK bool
		sent := value
		name, nameOK = unescape(name)
		value, valueOK = unescape(value)
		if p.version != "" && (!nameOK || !valueOK) {
			return fatal(titleMalformed, "the header %.64q has an undefined escape sequence: write a backslash twice", name)
		}
		if p.version == "" && value != sent && !f.has(name) {
			f.literal = append(f.literal, header{name, sent})
		}
	}
	if !f.has(name) {
		f.add(name, value)
	}
	return nil
}

// body consumes bytes of the current frame's body, and returns the frame if it is complete.
func (p *parser) body(b []byte) (f *frame, taken int, err *fault) {
	f = p.current
	end := p.length - len(f.body)
	if p.length < 0 {
		end = bytes.IndexByte(b, 0)
	}
	complete := end >= 0 && end < len(b)
	if !complete {
		end = len(b)
	}
	if err := p.checkBody(f, len(f.body)+end); err != nil {
		return nil, 0, err
	}
	if complete && len(f.body) == 0 {
		f.body = b[:end]
	} else {
		f.body = append(f.body, b[:end]...)
	}
	if !complete {
		return nil, end, nil
	}
	if b[end] != 0 {
		return nil, 0, fatal(titleMalformed, "no NUL byte follows the %d bytes of content-length: count bytes, not characters", p.length)
	}
	f.size += len(f.body)
	p.current = nil
	return f, end + 1, nil
}

// buffered returns the number of bytes that the parser holds of an incomplete body.
func (p *parser) buffered() int {
	if p.current == nil {
		return 0
	}
	return len(p.current.body)
}
