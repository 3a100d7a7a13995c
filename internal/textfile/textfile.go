package textfile

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode returns a copy of raw in UTF-8, without a byte order mark and with LF line ends.
func Decode(raw []byte) []byte {
	text := bytes.TrimLeft(toUTF8(raw), "\ufeff")
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} { // the first is CRLF converted twice
		text = bytes.ReplaceAll(text, []byte(end), []byte("\n"))
	}
	return text
}

// toUTF8 recognizes UTF-32 by its byte order mark, and UTF-16 also by a zero in the first two
// bytes.
func toUTF8(raw []byte) []byte {
	starts := func(mark string) bool { return bytes.HasPrefix(raw, []byte(mark)) }
	switch {
	case starts("\xff\xfe\x00\x00"):
		return fromUTF32(raw, binary.LittleEndian)
	case starts("\x00\x00\xfe\xff"):
		return fromUTF32(raw, binary.BigEndian)
	case starts("\xff\xfe"), len(raw) > 1 && raw[0] != 0 && raw[1] == 0:
		return fromUTF16(raw, binary.LittleEndian)
	case starts("\xfe\xff"), len(raw) > 1 && raw[0] == 0 && raw[1] != 0:
		return fromUTF16(raw, binary.BigEndian)
	}
	return raw
}

func fromUTF16(raw []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

func fromUTF32(raw []byte, order binary.ByteOrder) (text []byte) {
	for unit := range slices.Chunk(raw[:len(raw)&^3], 4) {
		text = utf8.AppendRune(text, rune(order.Uint32(unit)))
	}
	return text
}

// ReadPEM returns the decoded content of a certificate or key file. It also removes the indentation
// of each line, which encoding/pem does not accept.
func ReadPEM(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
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
