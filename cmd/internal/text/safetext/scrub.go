package safetext

import (
	"encoding/base64"
	"encoding/hex"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Hidden stands for text that was removed because it may be a secret.
const Hidden = "***"

// secretBytesMin is the length from which a known secret is searched for. A shorter one, such as
// guest, is also an ordinary word, and hiding that word would reveal the secret.
const secretBytesMin = 8

// ordinaryWords are longer passwords that hiding would reveal in the same way.
var ordinaryWords = []string{"understudy", "rabbitmq", "password", "localhost"}

const hostPattern = `(\[[\w:.%]+\]|[\w.-]*)`

var (
	nextURL   = regexp.MustCompile(`,([a-z][\w+]*://)`)
	urlRest   = regexp.MustCompile(`://\S*[^\s,.:;"')]`)
	urlHost   = regexp.MustCompile(`^` + hostPattern + `(:\d{1,5}(,` + hostPattern + `:\d{1,5})*)?$`)
	openQuote = regexp.MustCompile(`\S*?("|\B')`) // matches an opening quote, and the part of its word before it
	// opaque matches USER:PASSWORD@, JSON Web Tokens, PEM blocks, long runs of Base64 or hex, and
	// printed byte slices.
	opaque = regexp.MustCompile(`[^\s:]+:\S+@|eyJ[\w.=-]{8,}|(?s:-----BEGIN.*)|[A-Za-z0-9+]{40,}=*|[A-Za-z0-9+/]{42,}=+|\[\d+( \d+){9,}\]`)
	// foreign matches the start of text that another program or host has written, and that text.
	foreign = regexp.MustCompile(`(?s)(exit status \d+: |signal: [a-z ]+: |body: |desc = |Credential=|Bearer |Basic ).*`)
)

// Hosts reduces each URL in text to its scheme, host and port. Any other part may be a secret.
func Hosts(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	return urlRest.ReplaceAllStringFunc(nextURL.ReplaceAllString(text, ", $1"), func(url string) string {
		host, tail := url[len("://"):], ""
		if end := strings.IndexAny(host, "/?#"); end >= 0 {
			host, tail = host[:end], host[end:]
		}
		host = host[strings.LastIndex(host, "@")+1:]
		switch {
		case strings.Contains(tail, "@") || !urlHost.MatchString(host): // the host may be a part of a password
			return "://" + Hidden
		case len(tail) > 1:
			return "://" + host + "/" + Hidden
		}
		return "://" + host
	})
}

// Scrubber removes secrets from text that is to leave the operator's organization.
type Scrubber struct{ known *strings.Replacer }

// NewScrubber returns a Scrubber that also removes the given secrets, in their usual encodings.
func NewScrubber(secrets []string) Scrubber {
	var forms, pairs []string
	for _, s := range secrets {
		if b := []byte(s); len(b) >= secretBytesMin && !slices.Contains(ordinaryWords, s) {
			forms = append(forms, s, url.QueryEscape(s), url.PathEscape(s), hex.EncodeToString(b), base64.RawStdEncoding.EncodeToString(b))
		}
	}
	slices.SortFunc(forms, func(a, b string) int { return len(b) - len(a) }) // one secret may begin with another
	for _, form := range forms {
		pairs = append(pairs, form, Hidden)
	}
	return Scrubber{strings.NewReplacer(pairs...)}
}

// Name removes known secrets, tokens, keys and the private parts of URLs.
func (s Scrubber) Name(text string) string {
	return opaque.ReplaceAllString(Hosts(s.known.Replace(text)), Hidden)
}

// Sentence is Name for an error or another explanation. It also removes the output of other
// programs, and everything from the first quote to the last, because errors quote their input.
func (s Scrubber) Sentence(text string) string {
	text = foreign.ReplaceAllString(text, "${1}"+Hidden)
	if open := openQuote.FindStringIndex(text); open != nil {
		end := strings.LastIndexAny(text, `"'`) + 1
		closed := end > open[1] && strings.Count(text[open[0]:], text[end-1:end])%2 == 0
		if !closed {
			end = len(text)
		}
		return s.Name(text[:open[0]]) + Hidden + s.Name(text[end:])
	}
	return s.Name(text)
}

var (
	stackPlace = regexp.MustCompile(`^\t\S+\.(go|s):\d+`)
	stackCall  = regexp.MustCompile(`^(created by )?([\w./\[\]-]|\(\*[\w.\[\]]+\))+`)
	stackTitle = regexp.MustCompile(`^(goroutine \d+|(panic: runtime error|fatal error): [a-z :]+|panic:|SIG[A-Z]+)`)
)

// Frames reduces a Go stack trace to its functions and line numbers. Arguments, registers and the
// value of a panic may hold parts of messages.
func Frames(trace string) string {
	var kept strings.Builder
	previous := ""
	for line := range strings.Lines(trace) {
		if place := stackPlace.FindString(line); place != "" {
			kept.WriteString(stackCall.FindString(previous) + "\n" + place + "\n")
		} else if title := stackTitle.FindString(line); title != "" {
			kept.WriteString(title + "\n")
		}
		previous = line
	}
	return kept.String()
}
