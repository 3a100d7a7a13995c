package safetext

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Unsafe reports whether a terminal may act on r instead of showing it.
func Unsafe(r rune) bool {
	return unicode.IsControl(r) || (r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp))
}

func needsEscape(r rune) bool { return r != '\n' && r != '\t' && Unsafe(r) }

// Escape writes each unsafe character except newline and tab as \uXXXX, and replaces invalid UTF-8.
func Escape(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, needsEscape) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if needsEscape(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Writer escapes all that is written to Raw. Each write must end at a character boundary.
type Writer struct{ Raw io.Writer }

// Write implements io.Writer.
func (w Writer) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.Raw, Escape(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

var (
	userinfo = regexp.MustCompile(`(://[^/:\s]*:)[^/\s]+@`)
	query    = regexp.MustCompile(`(?i)([?&][\w-]*(?:password|secret|token|signature|(?:api|access)[_-]?key)=)[^&\s"']+`)
)

// Redact replaces the passwords and tokens of the URLs in text with asterisks.
func Redact(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return query.ReplaceAllString(userinfo.ReplaceAllString(text, "${1}***@"), "${1}***")
}
