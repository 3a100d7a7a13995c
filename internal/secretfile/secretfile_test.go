package secretfile

import (
	"strings"
	"testing"
)

func TestALoginMayBeTypedInTheUsualWays(t *testing.T) {
	for text, want := range map[string]string{
		"key:se/cr+et":                      "key se/cr+et",
		"# production\r\n key : secret\r\n": "key secret",
		`"key:secret"`:                      "key secret",
		`'key': "secret"  # it's new`:       "key secret",
		"key:secret\t# production":          "key secret",
		"\xff\xfek\x00:\x00s\x00":           "k s",
		`key:se#c:r"et`:                     `key se#c:r"et`,
		`key:"two #words"`:                  "key two #words",
		`key:'"quoted"'`:                    `key "quoted"`,
		"key":                               "",
		"key:":                              "",
		"key: # hush":                       "",
		"key:hush\nkey:hush":                "",
		"k\x00:\x00s\x00":                   "",
	} {
		parts, err := Login([]byte(text), "KEY:SECRET")
		quotesSecret := err != nil && strings.Contains(err.Error(), "hush")
		if got := strings.Join(parts, " "); got != want || (err == nil) == (want == "") || quotesSecret {
			t.Errorf("%q gives %q and %v, want %q", text, got, err, want)
		}
	}
}
