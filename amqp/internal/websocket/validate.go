package websocket

import (
	"errors"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

var errInvalidText = errors.New("text is not valid UTF-8: send binary data in a binary message")

// textCheck validates a text message that arrives in parts, which may divide a character.
type textCheck struct {
	on      bool // the message is text
	pending [utf8.UTFMax]byte
	length  int // bytes in pending: the start of a character that the last part did not complete
}

// accepts reports whether the message is valid up to the end of its next part.
func (t *textCheck) accepts(part []byte, last bool) bool {
	for t.on && len(part) > 0 {
		if t.length == 0 && utf8.Valid(part) {
			break
		}
		if t.length == 0 {
			part = part[validBytes(part):]
		}
		t.pending[t.length] = part[0]
		t.length++
		part = part[1:]
		if character := t.pending[:t.length]; utf8.FullRune(character) {
			if !utf8.Valid(character) {
				return false
			}
			t.length = 0
		}
	}
	return t.length == 0 || !last
}

// validBytes returns the length of the longest valid start of text.
func validBytes(text []byte) (n int) {
	for n < len(text) {
		r, size := utf8.DecodeRune(text[n:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		n += size
	}
	return n
}

// checkClose returns an error if the payload of a close frame is invalid, with the status that
// reports it.
func checkClose(payload []byte) (ws.StatusCode, error) {
	code, reason := ws.ParseCloseFrameData(payload)
	// These are the codes that RFC 6455 and its registry allow in a frame.
	allowed := (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999)
	switch {
	case len(payload) > 0 && !allowed:
		return ws.StatusProtocolError, errors.New("a close frame has no valid status code")
	case !utf8.ValidString(reason):
		return ws.StatusInvalidFramePayloadData, errors.New("the reason of a close frame is not valid UTF-8")
	}
	return 0, nil
}
