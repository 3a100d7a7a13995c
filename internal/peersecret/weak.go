package peersecret

import (
	"regexp"
	"slices"
	"strings"
)

const (
	// A strong secret has at least lengthMin characters apart from commonWords, and distinctMin different
	// ones. Erlang's generated cookies have 20 capital letters.
	lengthMin   = 12
	distinctMin = 6
)

// commonWords are the parts of the cookies in examples, and one cookie that many tutorials repeat.
var commonWords = regexp.MustCompile(`swqokodsqalrpclnmeqg|secret|cookie|rabbit(mq)?|erlang|cluster|change|password|shared|super|` +
	`secure|random|string|example|unique|value|here|this|your|some|very|test|123(4(5(6(7(8(90?)?)?)?)?)?)?|abcdef[a-z]*|[-_ .]`)

// IsWeak reports whether a secret is short, or consists mostly of common words. It cannot recognize every
// secret that can be guessed.
func IsWeak(secret string) bool {
	rest := []byte(commonWords.ReplaceAllString(strings.ToLower(secret), ""))
	slices.Sort(rest)
	return len(rest) < lengthMin || len(slices.Compact(rest)) < distinctMin
}
