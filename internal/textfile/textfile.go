package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding is the error for the encodings that would pass for UTF-8 with zeros in it.
var ErrEncoding = errors.New("the text is UTF-32, or UTF-16 without a byte order mark: save the file as UTF-8")

// Decode returns a copy of raw in UTF-8, without a byte order mark and with LF line ends. If Check
// refuses raw, the result is not valid UTF-8.
func Decode(raw []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), raw) // neither decoder fails
	if Check(raw) != nil {
		return bytes.ReplaceAll(text, []byte{0}, []byte{0xff})
	}
	if !bytes.HasSuffix(raw, []byte("\ufffd")) {
		text = bytes.TrimSuffix(text, []byte("\ufffd")) // half a character, as at the end of a line that was read up to its LF
	}
	text = bytes.TrimLeft(text, "\ufeff")
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} { // the first is CRLF converted twice
		text = bytes.ReplaceAll(text, []byte(end), []byte("\n"))
	}
	return text
}

// Check returns ErrEncoding if raw has a zero in its first two bytes, or begins as UTF-32LE does.
func Check(raw []byte) error {
	if bytes.Contains(raw[:min(len(raw), 2)], []byte{0}) || bytes.HasPrefix(raw, []byte("\xff\xfe\x00\x00")) {
		return ErrEncoding
	}
	return nil
}

// ReadPEM returns the decoded content of a certificate or key file. It also removes the indentation
// of each line, which encoding/pem does not accept.
func ReadPEM(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if err := Check(raw); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return DecodePEM(raw), err
}

// DecodePEM converts the content of a certificate or key file to UTF-8 with LF line ends, and
// removes the indentation of each line.
func DecodePEM(raw []byte) (text []byte) {
	for line := range bytes.Lines(Decode(raw)) {
		line = bytes.TrimSpace(bytes.TrimLeft(line, "\ufeff")) // each of several concatenated files may have a byte order mark
		text = append(append(text, line...), '\n')
	}
	return text
}
