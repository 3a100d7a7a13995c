package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func allSettings() map[string]*pflag.Flag {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	all := map[string]*pflag.Flag{}
	Flags(flags)
	flags.VisitAll(func(f *pflag.Flag) { all[f.Name] = f })
	return all
}

// inEverySource calls check with the result of one value given in a file, a variable and a flag.
// origin is what an error must say about the source.
func inEverySource(t *testing.T, key, text string, check func(origin string, s Settings, err error)) {
	t.Helper()
	s, err := loadSettings(t, nil, "# settings\n"+key+": "+text+"\n")
	check("understudy.yaml, line 2)", s, err)
	s, err = loadSettings(t, nil, "", Variable(key)+"="+text)
	check(Variable(key), s, err)
	s, err = loadSettings(t, []string{"--" + key + "=" + text}, "")
	check("--"+key, s, err)
}

// forms has, for each kind of setting, sample inputs with their parsed values, and one invalid
// input. HOST stands for the host in the setting's default.
var forms = map[string]struct {
	good  map[string]string
	wrong string
}{
	"string":        {map[string]string{"yes": "yes", "010": "010", "1h": "1h"}, ""},
	"path":          {map[string]string{"5672": "5672", "/a b/c": "/a b/c"}, ""},
	"tokens":        {map[string]string{"no": "no"}, ""},
	"bool":          {map[string]string{"yes": "true", "On": "true", "no": "false", "off": "false", "1": "true", "T": "true"}, "maybe"},
	"int":           {map[string]string{"12": "12", "1e1": "10", "0x10": "16", "12 ": "12"}, "many"},
	"int64":         {map[string]string{"1,000": "1000", "1_000": "1000", "1e3": "1000"}, "1.5"},
	"uint64":        {map[string]string{"2": "2", "2.0": "2", "18446744073709551615": "18446744073709551615"}, "-1"},
	"seconds":       {map[string]string{"1h": "3600", "90": "90", "1.5": "1.5", "1500ms": "1.5", "2 minutes": "120"}, "1 month"},
	"hours":         {map[string]string{"7d": "168", "90m": "1.5", "12": "12"}, "soon"},
	"whole-seconds": {map[string]string{"1d": "86400", "3_600": "3600", "1h30m": "5400", "1e3": "1000"}, "1500ms"},
	"size":          {map[string]string{"16MiB": "16777216", "16 MB": "16000000", "1Ki": "1024", "6.7108864e+07": "67108864"}, "16XB"},
	"share":         {map[string]string{"60%": "0.6", "0.6": "0.6", ".5": "0.5", "0": "0"}, "2GiB"},
	"percent":       {map[string]string{"80%": "80", "80": "80", "80 %": "80"}, "0.8"},
	"choice":        {map[string]string{"warning": "warn", "JSON": "json", "Park": "park", "common-name": "common_name"}, "loud"},
	"sampling":      {map[string]string{"1%": "0.01", "0.01": "0.01", "no": "off", "Follow": "follow", "0": "0"}, "some"},
	"address":       {map[string]string{"a:1": "a:1"}, "5672"},
	"listener":      {map[string]string{"5673": "HOST:5673", ":5673": ":5673", "0.0.0.0:1": "0.0.0.0:1"}, "70000"},
	"optional":      {map[string]string{"5673": "HOST:5673", "off": "", "false": "", "0": ":0"}, "open"},
	"origins":       {map[string]string{`["https://*.a.example", "*"]`: "https://*.a.example,*"}, "a.example"},
	"url":           {map[string]string{"http://a:1": "http://a:1"}, "a:1"},
	"names":         {map[string]string{"[a, b]": "a,b", "a, b": "a,b", "[]": "", "none": "none"}, "{a: b}"},
	"addresses":     {map[string]string{"[a:1, b:2]": "a:1,b:2", `["[::1]:1"]`: "[::1]:1", "a:1,[::1]:2": "a:1,[::1]:2"}, "[a]"},
	"urls":          {map[string]string{`["http://a:1", "http://b:1"]`: "http://a:1,http://b:1"}, "[[a]]"},
	"ldap-urls":     {map[string]string{`["ldaps://a", "ldap://b:1"]`: "ldaps://a,ldap://b:1"}, "a:389"},
	"backends":      {map[string]string{"[Internal, rabbit_auth_backend_http]": "local,http"}, "kerberos"},
	"hosts":         {map[string]string{`["*.a.b", 10.0.0.0/8]`: "*.a.b,10.0.0.0/8"}, "[]"},
	"networks":      {map[string]string{"[10.0.0.5, 10.1.0.0/24]": "10.0.0.5,10.1.0.0/24", "[]": ""}, "balancer"},
	"listeners":     {map[string]string{`["amqp://:1", "http://a:2"]`: "amqp://:1,http://a:2"}, "a:1"},
	"floors":        {map[string]string{"[1GiB, 5%]": "1GiB,5%", "1GiB,5%": "1GiB,5%", "2Gi": "2147483648", "0": "0"}, "plenty"},
	"keys":          {map[string]string{"[age1a, age1b]": "age1a,age1b"}, "{a: b}"},
	"sites":         {map[string]string{"[a=h:1, b = i:2]": "a=h:1,b=i:2"}, "[h:1]"},
	"members": {map[string]string{
		"{1: a:1, 2: b:2}": "1=a:1,2=b:2",
		"[1=a:1, 2=b:2]":   "1=a:1,2=b:2",
		`{"1":"a:1"}`:      "1=a:1",
		"[{1: a:1}]":       "1=a:1",
		"1 = a:1, 2=b:2":   "1=a:1,2=b:2",
	}, "[a:1]"},
}

// decoderWords are words from the errors of Go's and YAML's parsers, which users must not be shown.
var decoderWords = regexp.MustCompile(`strconv|unmarshal|yaml: |!!|invalid syntax|did not find|mapping values|slog`)

func TestEverySettingTakesTheFormsOfItsKindFromEverySource(t *testing.T) {
	for key, f := range allSettings() {
		form, ok := forms[kindName(f)]
		if _, known := kinds[kindName(f)]; !ok || !known {
			t.Errorf("%s: the kind %s needs a row in kinds and in forms", key, kindName(f))
		}
		host, _, _ := strings.Cut(f.DefValue, ":")
		for text, want := range form.good {
			want = strings.Replace(want, "HOST", host, 1)
			inEverySource(t, key, text, func(origin string, s Settings, err error) {
				if got := fmt.Sprint(valueOf(t, s.Config, key)); err != nil || got != want {
					t.Errorf("%s = %s (%s): %q, %v; want %q", key, text, origin, got, err, want)
				}
			})
		}
	}
}

func TestEveryWrongValueIsReportedWithItsSettingAndOrigin(t *testing.T) {
	for key, f := range allSettings() {
		if wrong := forms[kindName(f)].wrong; wrong != "" {
			inEverySource(t, key, wrong, func(origin string, s Settings, err error) {
				if err == nil {
					err = s.Validate()
				}
				text := fmt.Sprint(err)
				if !strings.Contains(text, "--"+key+": ") || !strings.Contains(text, origin) || decoderWords.MatchString(text) {
					t.Errorf("%s = %s (%s): %v", key, wrong, origin, err)
				}
			})
		}
		_, err := load(t, nil, "\n"+key+":\n  a: [b]\n")
		if text := fmt.Sprint(err); !strings.Contains(text, "--"+key+": expected "+expected(f)) || !strings.Contains(text, "line 2)") {
			t.Errorf("%s as a nested map: %v", key, err)
		}
		if example := kindOf(f).example; example != "" {
			if _, err := load(t, nil, key+": "+example+"\n"); err != nil {
				t.Errorf("the example of %s is rejected: %v", key, err)
			}
		}
	}
}

// A new field of Config without the struct tag "as" would accept only Go's syntax, and not forms
// such as "2 days" or "16MiB".
func TestASettingsNameAgreesWithItsKind(t *testing.T) {
	for key, f := range allSettings() {
		for pattern, want := range map[string]string{
			"-(seconds|timeout)$":             "seconds",
			"-bytes$":                         "size",
			"-percent$":                       "percent",
			"token-file$":                     "tokens",
			"(tls-cert|-key|-ca|-pass-file)$": "path",
		} {
			if regexp.MustCompile(pattern).MatchString(key) && !strings.HasSuffix(kindName(f), want) {
				t.Errorf(`%s needs the tag as:"%s"`, key, want)
			}
		}
	}
}

func TestAFileTakesBlockListsMapsAliasesAndOtherSpellingsOfKeys(t *testing.T) {
	got, err := load(t, nil, `<<: {groups: 3, node-id: 9}
node_id: 2
Cluster:
  1: a:7400   # the first
  2: b:7400
link-source:
  - a:7500
  - b:7500
loopback-users: |
  guest
  ops
tls-ca: &ca /ca.pem
peer-tls-ca: *ca
`)
	want := Default()
	want.Groups = 3
	want.NodeID = 2
	want.Cluster = "1=a:7400,2=b:7400"
	want.LinkSource = "a:7500,b:7500"
	want.Loopback = "guest,ops"
	want.TLSCA = "/ca.pem"
	want.PeerTLSCA = "/ca.pem"
	if err != nil || got != want {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
	if _, err := load(t, []string{"--node-id="}, ""); err == nil {
		t.Error("an empty number is accepted as a flag")
	}
}

func TestASyntaxErrorNamesItsLineAndCause(t *testing.T) {
	for line, want := range map[string]string{
		"groups 2":                    "has no key followed by a colon and a space; write groups: and then a whole number, such as 4",
		"groups:2":                    "has no key followed by a colon and a space",
		"groups = 2":                  "has no key",
		"\tgroups: 2":                 "is indented with a tab",
		"  groups: 2":                 "is not valid YAML: check its indentation",
		"// a comment":                "is not a YAML comment",
		"default-pass: 'hush":         "has an unclosed quote",
		`data: "C:\understudy"`:       "has an unclosed quote, or a backslash",
		"default-pass: *hush":         "has a value with special characters, which belongs in quotes",
		"default-pass: hush: hush":    "has a value with special characters",
		"default-pass: @hush":         "has a value with special characters",
		"amqp: [::1]:5672":            "has an unclosed bracket, or a value or item that belongs in quotes",
		"link-source: [a:1,\n  b:2":   "has an unclosed bracket",
		"default-user: a\x00":         "has an invisible character",
		"bridge-hosts: *.example.com": "has a value with special characters",
	} {
		_, err := load(t, nil, "# settings\nlog-level: info\n"+line+"\nnode-id: 2\n")
		text := fmt.Sprint(err)
		if !strings.Contains(text, "understudy.yaml: line 3 "+want) || strings.Contains(text, "hush") ||
			decoderWords.MatchString(strings.Replace(text, ".yaml: ", "", 1)) {
			t.Errorf("%q: %v, want line 3 %s", line, err, want)
		}
	}
	for file, want := range map[string]string{
		"node-id: 2\nNODE_ID: 3\n": "is also set in line 1", "log-levle: info\n": "did you mean log-level?", "- groups: 2\n": "line 1 ",
		"default-password: x\n": "did you mean default-pass?", "groups: ${GROUPS}\n": "${GROUPS} is used literally",
		"#" + strings.Repeat("x", fileBytesMax): "has more than " + strconv.Itoa(fileBytesMax),
	} {
		if _, err := load(t, nil, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", file, err, want)
		}
	}
}

func TestADoubtfulValueIsKeptAndNamedInAWarning(t *testing.T) {
	secretFile := func(text string) string {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, c := range []struct{ key, text, want string }{
		{passKey, "hush ", "trailing space"},
		{passKey, "hush\r", "trailing space or line end"},
		{passKey, " hush", "leading space"},
		{passKey, "${PASS}", "${PASS} is used literally"},
		{passKey, "a${hush}", "looks like a variable"},
		{passKey, `"hush"`, "in quotes"},
		{passKey, "${PASS:-hush}", "looks like a variable"},
		{passKey, "hush$", ""},
		{passKey, "hush hush", ""},
		{"data", "${HOME}/d", "${HOME} is used literally"},
		{"data", "~/d", "~ is not expanded"},
		{"default-user", "$USER", "$USER is used"},
		{"join", "http://a:${hush}@b:1", "looks like a variable"},
		{"peer", "${HOST}:7400", "${HOST}"},
		{"node-id", "010", "octal number 8"},
		{"default-pass-file", secretFile("hush \n"), "trailing space"},
		{"default-pass-file", secretFile("hush # old\n"), "comment"},
		{"peer-secret-file", secretFile("'hush-hush-hush-hush'\n"), "in quotes"},
		{"default-pass-file", secretFile("${PASS}\n"), "${PASS}"},
		{"default-pass-file", secretFile("hush\r\n\r\n"), ""},
		{"link-token-file", secretFile("# a\nhush # b\n"), "line 2"},
		{"link-serve-token-file", secretFile("# a # b\n hush \n"), ""},
	} {
		s, err := loadSettings(t, []string{"--" + c.key, c.text}, "")
		got := strings.Join(s.Warnings(), "\n")
		named := strings.HasPrefix(got, "--"+c.key+": ") && strings.Contains(got, c.want)
		if err != nil || (c.want == "" && got != "") || (c.want != "" && !named) || strings.Contains(got, "hush") {
			t.Errorf("%s = %q: %q, %v; want %q", c.key, c.text, got, err, c.want)
		}
		if kept, ok := valueOf(t, s.Config, c.key).(string); ok && kept != c.text {
			t.Errorf("%s = %q was changed to %q", c.key, c.text, kept)
		}
	}
	if s, err := loadSettings(t, nil, "groups: 2\n---\ngroups: 3\n"); err != nil || s.Groups != 2 || len(s.Warnings()) != 1 {
		t.Errorf("a second document: %d groups, %q, %v", s.Groups, s.Warnings(), err)
	}
}

func FuzzASettingsFileNeverShowsAParsersMessage(f *testing.F) {
	for _, seed := range []string{
		"groups: 2\n", "cluster: {1: a:1}\n", "a: &a [*a]\njoin: *a", "<<: &a {<<: *a}", "groups: !!int x", "? [a]\n: b",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file string) {
		s, err := loadSettings(t, nil, file)
		if err == nil {
			err = s.Validate()
		}
		if word := decoderWords.FindString(strings.ReplaceAll(fmt.Sprint(err), ".yaml: ", "")); !strings.Contains(file, word) {
			t.Error(err)
		}
	})
}
