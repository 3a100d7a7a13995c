package config

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// shape says whether a setting takes one value or several.
type shape int

const (
	single       shape = iota
	several            // a YAML list, or items separated by commas or line ends
	severalOrMap       // also a YAML map, whose entries become KEY=VALUE
)

// kind describes the values that a setting takes. A field of Config names its kind in the tag "as";
// without the tag, the field's Go type selects it.
type kind struct {
	expects string // a noun phrase for errors
	example string // empty for the setting's default
	shape   shape

	// needsItem makes an empty list an error. It is for settings whose empty value does not mean
	// "none".
	needsItem bool

	// canonical rewrites one value or list item to the form that Config stores. It returns a text
	// that it does not understand unchanged. If it is nil, the text is kept verbatim, with its spaces.
	canonical func(text, defaultText string) string
}

var kinds = map[string]kind{
	"string":  {expects: "one string", example: `"text"`},
	"path":    {expects: "one path", example: "/srv/understudy/name"},
	"tokens":  {expects: "one path", example: "/etc/understudy/link.token"},
	"bool":    {expects: "a boolean", example: "true", canonical: canonicalSwitch},
	"int":     {expects: "a whole number", example: "4", canonical: canonicalWhole},
	"int64":   {expects: "a whole number", example: "1000", canonical: canonicalWhole},
	"uint64":  {expects: "a positive whole number", example: "2", canonical: canonicalWhole},
	"float64": {expects: "a number", example: "1.5", canonical: canonicalNumber},

	"duration":      {expects: "a duration", example: "90s", canonical: canonicalDuration},
	"stringToInt64": {expects: "a list of KEY=NUMBER", example: "0=120,1=4711", canonical: asWritten},

	"seconds":       {expects: "a duration", example: "90s", canonical: canonicalSeconds},
	"hours":         {expects: "a number of hours or a duration", example: "7d", canonical: canonicalHours},
	"whole-seconds": {expects: "a duration in whole seconds", example: "12h", canonical: canonicalSeconds},
	"size":          {expects: "a size", example: "16MiB", canonical: canonicalSize},
	"share":         {expects: "a percentage or a fraction", example: "60%", canonical: canonicalShare},
	"percent":       {expects: "a whole percentage", example: "80%", canonical: canonicalPercent},

	"choice":   {expects: "one keyword", canonical: canonicalChoice},
	"sampling": {expects: "follow, off or a percentage", example: "1%", canonical: canonicalSampling},
	"address":  {expects: "one address", example: "10.0.0.1:5672", canonical: asWritten},
	"listener": {expects: "one address or port", example: "127.0.0.1:5672", canonical: canonicalListener},
	"optional": {expects: "one address or port, or off", example: "127.0.0.1:5671", canonical: canonicalOptional},
	"url":      {expects: "one URL", example: "http://127.0.0.1:4318", canonical: asWritten},

	"names":     {expects: "a list of names", example: "[guest, admin]", shape: several, canonical: asWritten},
	"addresses": {expects: "a list of addresses", example: "[10.0.0.1:7500, 10.0.0.2:7500]", shape: several, canonical: asWritten},
	"urls":      {expects: "a list of URLs", example: `["http://10.0.0.1:15672"]`, shape: several, canonical: asWritten},
	"ldap-urls": {expects: "a list of URLs", example: `["ldaps://10.0.0.1", "ldaps://10.0.0.2"]`, shape: several, canonical: asWritten},
	"networks":  {expects: "a list of IP addresses and networks", example: "[10.0.0.5, 10.1.0.0/24]", shape: several, canonical: asWritten},
	"backends": {
		expects: "a list of login backends", example: "[local, http]",
		shape: several, needsItem: true, canonical: canonicalBackend,
	},
	"listeners": {expects: "a list of URLs", example: `["amqp://127.0.0.1:5673"]`, shape: several, canonical: asWritten},
	"origins":   {expects: "a list of origins", example: `["https://*.example.com"]`, shape: several, canonical: asWritten},
	"hosts": {
		expects: "a list of hosts", example: `["*.example.com", 10.0.0.0/8]`,
		shape: several, needsItem: true, canonical: asWritten,
	},
	"floors": {
		expects: "a list of sizes and percentages", example: "[1GiB, 5%]",
		shape: several, needsItem: true, canonical: canonicalFloor,
	},
	"keys": {expects: "a list of public keys", example: "[age1...]", shape: several, canonical: asWritten},
	"sites": {
		expects: "a list of sites with addresses", example: "[east=10.0.0.1:7500, west=10.0.1.1:7500]",
		shape: several, canonical: canonicalMember,
	},
	"members": {
		expects: "a map of node IDs to addresses", example: "{1: 10.0.0.1:7400, 2: 10.0.0.2:7400}",
		shape: severalOrMap, canonical: canonicalMember,
	},
}

// kindName returns the name of a setting's kind.
func kindName(f *pflag.Flag) string {
	plain := f.Value.Type()
	return cmp.Or(taggedKinds()[f.Name], plain)
}

// taggedKinds returns the `as` tags of Config by the names of their settings.
var taggedKinds = sync.OnceValue(func() map[string]string {
	tags := map[string]string{}
	for _, s := range new(Config).settings() {
		tags[s.name] = s.kind
	}
	return tags
})

func kindOf(f *pflag.Flag) kind { return kinds[kindName(f)] }

// expected says what a setting takes, with an example.
func expected(f *pflag.Flag) string {
	k := kindOf(f)
	return k.expects + ", such as " + cmp.Or(k.example, f.DefValue)
}

// set stores a value as people write it, and reports whether it has the setting's type.
func (k kind) set(v pflag.Value, text, defaultText string) bool {
	if k.canonical == nil {
		return v.Set(text) == nil
	}
	text = strings.TrimSpace(text)
	if v.Type() != "string" && v.Set(text) == nil {
		return true // Go's own syntax, which all releases have accepted
	}
	items := []string{text}
	if k.shape != single {
		items = strings.Split(strings.ReplaceAll(text, "\n", ","), ",")
	}
	for i, item := range items {
		items[i] = k.canonical(strings.TrimSpace(item), defaultText)
	}
	return v.Set(strings.Join(items, ",")) == nil
}

func asWritten(text, _ string) string { return text }

// decimal formats x if ok is true, and returns text otherwise.
func decimal[T int64 | float64](text string, x T, ok bool) string {
	if !ok {
		return text
	}
	return strconv.FormatFloat(float64(x), 'f', -1, 64)
}

func canonicalSwitch(text, _ string) string {
	if on, ok := units.Switch(text); ok {
		return strconv.FormatBool(on)
	}
	return text
}

func canonicalWhole(text, _ string) string {
	n, ok := units.Whole(text)
	return decimal(text, n, ok)
}

func canonicalNumber(text, _ string) string {
	x, ok := units.Number(text)
	return decimal(text, x, ok)
}

func canonicalSeconds(text, _ string) string {
	d, ok := units.Duration(text)
	return decimal(canonicalNumber(text, ""), d.Seconds(), ok)
}

func canonicalHours(text, _ string) string {
	if x, bare := units.Number(text); bare {
		return decimal(text, x, true)
	}
	d, ok := units.Duration(text)
	return decimal(text, d.Hours(), ok)
}

func canonicalDuration(text, _ string) string {
	if d, ok := units.Duration(text); ok {
		return d.String()
	}
	return text
}

func canonicalSize(text, _ string) string {
	n, ok := units.Size(text)
	return decimal(text, n, ok)
}

func canonicalShare(text, _ string) string {
	x, ok := units.Percent(text)
	return decimal(canonicalNumber(text, ""), x/100, ok)
}

func canonicalPercent(text, _ string) string {
	x, ok := units.Percent(text)
	return decimal(canonicalNumber(text, ""), x, ok)
}

// synonyms are other spellings of keywords, among them RabbitMQ's log levels.
var synonyms = map[string]string{
	"warning": "warn", "notice": "info", "critical": "error",
	"common-name": certs.CommonName, "distinguished-name": certs.DistinguishedName,
}

func canonicalChoice(text, _ string) string {
	text = strings.ToLower(text)
	return cmp.Or(synonyms[text], text)
}

// saysOff reports whether a text is a word such as off or no. The number 0 is not one.
func saysOff(text string) bool {
	on, ok := units.Switch(text)
	return (ok && !on && text != "0") || strings.EqualFold(text, "none")
}

func canonicalSampling(text, _ string) string {
	if saysOff(text) {
		return "off"
	}
	x, ok := units.Percent(text)
	return decimal(strings.ToLower(text), x/100, ok)
}

// canonicalListener gives a bare port the host of the default, so that a port alone never opens a
// loopback listener to other hosts.
func canonicalListener(text, defaultText string) string {
	if _, err := strconv.ParseUint(text, 10, 16); err != nil {
		return text
	}
	host, _, _ := net.SplitHostPort(defaultText)
	return net.JoinHostPort(host, text)
}

func canonicalOptional(text, defaultText string) string {
	if saysOff(text) {
		return ""
	}
	return canonicalListener(text, defaultText)
}

func canonicalFloor(text, _ string) string {
	if _, err := alarm.ParseFloors(text); err == nil {
		return text
	}
	return canonicalSize(text, "")
}

func canonicalMember(text, _ string) string {
	if id, address, ok := strings.Cut(text, "="); ok {
		return strings.TrimSpace(id) + "=" + strings.TrimSpace(address)
	}
	return text
}
