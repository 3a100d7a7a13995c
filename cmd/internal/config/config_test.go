package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// load reads settings from flags, a file's text ("" for none) and an environment.
func load(t *testing.T, args []string, file string, environ ...string) (Config, error) {
	t.Helper()
	s, err := loadSettings(t, args, file, environ...)
	return s.Config, err
}

func loadSettings(t *testing.T, args []string, file string, environ ...string) (Settings, error) {
	t.Helper()
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	Flags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	path := ""
	if file != "" {
		path = filepath.Join(t.TempDir(), "understudy.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Load(flags, path, environ)
}

func TestWithoutSettingsTheDefaultsApply(t *testing.T) {
	got, err := load(t, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	if got != Default() {
		t.Errorf("got %+v, want %+v", got, Default())
	}
	if err := got.Validate(); err != nil {
		t.Errorf("the defaults have faults: %v", err)
	}
}

func TestFlagsBeatEnvironmentBeatsFileBeatsDefaults(t *testing.T) {
	file := "node-id: 2\ngroups: 2\nlog-level: warn\n"
	got, err := load(t, []string{"--node-id", "4"}, file, "UNDERSTUDY_NODE_ID=3", "UNDERSTUDY_GROUPS=3", "OTHER=1")
	if err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.NodeID = 4
	want.Groups = 3
	want.LogLevel = "warn"
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A flag that is given with its default's value still beats the file.
func TestAFlagWithTheDefaultsValueBeatsTheFile(t *testing.T) {
	got, err := load(t, []string{"--groups", "4"}, "groups: 9\n")
	if err != nil {
		t.Fatal(err)
	}
	if got.Groups != 4 {
		t.Errorf("groups %d, want 4", got.Groups)
	}
}

func TestEverySettingIsAFlagAVariableAndAKey(t *testing.T) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	Flags(flags)
	given := map[string]bool{}
	flags.VisitAll(func(f *pflag.Flag) { given[f.Name] = true })
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Config]()) {
		key := f.Tag.Get("yaml")
		if key == "-" || f.Anonymous {
			continue
		}
		delete(given, key)
		flag := flags.Lookup(key)
		if flag == nil {
			t.Errorf("no flag --%s", key)
			continue
		}
		value := flag.DefValue
		if value == "" {
			value = "text"
		}
		name := "UNDERSTUDY_" + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
		if _, err := load(t, nil, key+": "+value+"\n", name+"="+value); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
	for name := range given {
		t.Errorf("--%s is no setting", name)
	}
}

func TestAPrintedConfigurationReadsBackAsTheSame(t *testing.T) {
	want := Config{
		Data:                "/x: y",
		NodeID:              7,
		AMQP:                ":1",
		AMQPS:               ":2",
		Admin:               ":3",
		Peer:                "h:4",
		Cluster:             "7=h:4,8=g:4",
		Groups:              64,
		TLSCert:             "a",
		TLSKey:              "b",
		TLSCA:               "c",
		PeerTLSCert:         "d",
		PeerTLSKey:          "e",
		PeerTLSCA:           "f",
		DefaultUser:         "'u\"",
		DefaultPass:         "p#: {x",
		PeerSecret:          "\ttwo\nlines",
		LoadDefinitions:     "d.json",
		Link:                ":9",
		LinkSource:          "h:5,i:6",
		LinkTokenFile:       "t",
		Standby:             true,
		LinkSeed:            3,
		StandbyClients:      "park",
		LinkServeTokenFile:  "st",
		LinkFenceTokenFile:  "ft",
		LinkHoldSeconds:     1.25,
		LinkHoldDiskPercent: 7,
		HostName:            "host-1",
		SiteName:            "london",
		HistoryHours:        1.5,
		HistoryBytes:        9,
		LinkTLSCert:         "k",
		LinkTLSKey:          "l",
		LinkTLSCA:           "m",
		MaxMessageBytes:     5,
		DiskFreeMin:         "0",
		DrainSeconds:        1.5,
		LogLevel:            "debug",
		LogFormat:           "json",
		Join:                "",
		ProductName:         "understudy",
	}
	b, err := want.YAML(true)
	if err != nil {
		t.Fatal(err)
	}
	got, err := load(t, nil, string(b))
	if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// valueOf returns the value of the setting with a YAML key.
func valueOf(t *testing.T, c Config, key string) any {
	t.Helper()
	for _, s := range c.settings() {
		if s.name == key {
			return s.value.Interface()
		}
	}
	t.Fatalf("no setting %s", key)
	return nil
}

// settingsOf lists the settings whose flags are of a type.
func settingsOf(types ...string) (keys []string) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	Flags(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		if slices.Contains(types, f.Value.Type()) {
			keys = append(keys, f.Name)
		}
	})
	return keys
}

func TestTextKeepsItsSpellingRegardlessOfItsYAMLType(t *testing.T) {
	keys := settingsOf("string")
	if len(keys) < 25 {
		t.Fatalf("only %d settings are text", len(keys))
	}
	for _, key := range keys {
		for _, text := range []string{
			"0123456", "1e5", "1_000", "0x1F", "+7", "true", "No", "2026-01-31", "12:30", ".inf", "1.10", `"~"`, `""`,
		} {
			keywords := slices.Contains([]string{"choice", "sampling", "optional"}, kindName(allSettings()[key]))
			needsValue := key == "disk-free-min" || isPassword(key)
			isWord := text == "No" || text == "true" || text == "0x1F"
			if (needsValue && text == `""`) || (keywords && isWord) {
				continue
			}
			c, err := load(t, nil, key+": "+text+"\n")
			if got, want := valueOf(t, c, key), strings.Trim(text, `"`); err != nil || got != want {
				t.Errorf("%s: %s was taken as %q, %v", key, text, got, err)
			}
		}
	}
}

func TestOnSelectsTheUsualPortOfAListener(t *testing.T) {
	for _, p := range api.ClientPorts {
		if c, err := load(t, nil, p.Setting+": on\n"); err != nil || c.Address(p) != ":"+p.Port {
			t.Errorf("%s: %q, %v", p.Setting, c.Address(p), err)
		}
	}
}

func TestThePasswordsOfAnonymousUsersAreNotPrinted(t *testing.T) {
	c := Config{MQTTAnonymousPass: "hunter2", STOMPAnonymousPass: "hunter2"}
	if text, err := c.YAML(false); err != nil || strings.Contains(string(text), "hunter2") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestAnEmptyNumberOrSwitchKeepsItsDefault(t *testing.T) {
	others := map[string]string{"uint64": "7", "int": "9", "int64": "7", "float64": "0.5", "bool": "true"}
	check := func(key, other string) {
		if allSettings()[key].DefValue == "true" {
			other = "false"
		}
		variable := Variable(key) + "="
		for _, file := range []string{key + ":\n", key + ": \"\"\n", key + ": ~\n", ""} {
			c, err := load(t, nil, file, variable)
			if got, want := valueOf(t, c, key), valueOf(t, Default(), key); err != nil || got != want {
				t.Errorf("%q and an empty variable: %v, %v; want the default %v", file, got, err, want)
			}
		}
		want, err := load(t, nil, key+": "+other+"\n")
		got, err2 := load(t, nil, key+": "+other+"\n", variable)
		if err != nil || err2 != nil || !reflect.DeepEqual(got, want) || got == Default() {
			t.Errorf("%s: an empty variable beats the file: %v, %v, %v", key, valueOf(t, got, key), err, err2)
		}
	}
	check("disk-free-min", "7GiB")
	for kind, other := range others {
		for _, key := range settingsOf(kind) {
			check(key, other)
		}
	}
}

func TestNumbersAreTakenAsYAMLWritesThemOrRefused(t *testing.T) {
	for _, c := range []struct {
		key, text string
		want      any // nil if an error is expected
	}{
		{"max-message-bytes", "1e6", int64(1_000_000)},
		{"max-message-bytes", "1_000", int64(1000)},
		{"max-message-bytes", "0x10", int64(16)},
		{"max-message-bytes", "1.5", nil},
		{"max-message-bytes", "[1]", nil},
		{"groups", "4.7", nil},
		{"groups", "true", nil},
		{"link-hold-disk-percent", "0.8", nil},
		{"node-id", "-1", nil},
		{"node-id", "1e30", nil},
		{"link-hold-seconds", "3_600", 3600.0},
		{"drain-seconds", ".5", 0.5},
		{"memory-high", "60%", 0.6},
		{"standby", "2", nil},
		{"standby", "TRUE", true},
		{"standby", "1", true},
	} {
		got, err := load(t, nil, c.key+": "+c.text+"\n")
		if (c.want == nil && err == nil) || (c.want != nil && (err != nil || valueOf(t, got, c.key) != c.want)) {
			t.Errorf("%s: %s was taken as %v, %v; want %v", c.key, c.text, valueOf(t, got, c.key), err, c.want)
		}
	}
	for _, key := range settingsOf("float64") {
		c, err := load(t, nil, "", Variable(key)+"=NaN")
		if err != nil || c.Validate() == nil {
			t.Errorf("%s: NaN was taken", key)
		}
	}
}

func TestUnknownKeysOfTheFileAreFaults(t *testing.T) {
	_, err := load(t, nil, "no-such: 1\nnor-this: 2\ngroups: many\n")
	if err == nil || !strings.Contains(err.Error(), "no-such") || !strings.Contains(err.Error(), "nor-this") ||
		!strings.Contains(err.Error(), "--groups: ") {
		t.Errorf("error %v, want one that names both keys, and the value of a wrong type", err)
	}
}

func TestUnknownVariablesAreLeftAlone(t *testing.T) {
	if _, err := load(t, nil, "", "UNDERSTUDY_SERVICE_HOST=10.0.0.1", "UNDERSTUDY_PORT=tcp://x"); err != nil {
		t.Error(err)
	}
}

func TestValuesOfAWrongTypeAndMissingFilesAreFaults(t *testing.T) {
	want := `--memory-high: "much" is not a percentage or a fraction, such as 60% (understudy.yaml, line 1)
--node-id: "two" is not a positive whole number, such as 2 (UNDERSTUDY_NODE_ID)
--standby: "perhaps" is not a boolean, such as true (UNDERSTUDY_STANDBY)`
	_, err := load(t, nil, "memory-high: much\n", "UNDERSTUDY_NODE_ID=two", "UNDERSTUDY_STANDBY=perhaps")
	if err == nil {
		t.Fatal("values of a wrong type were taken")
	}
	lines := strings.Split(regexp.MustCompile(`/\S*/`).ReplaceAllString(err.Error(), ""), "\n")
	slices.Sort(lines)
	if got := strings.Join(lines, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if _, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), "/no/such/file", nil); err == nil {
		t.Error("a missing file was taken")
	}
}

func TestValidateListsEveryFaultAtOnce(t *testing.T) {
	c := Config{
		Data:                "",
		NodeID:              0,
		AMQP:                "5672",
		AMQPS:               "x:y",
		Admin:               ":70000",
		Peer:                "",
		Groups:              65,
		Join:                "ftp://x",
		PeerTLSCert:         "only",
		TLSLoginFrom:        "SAN",
		DefaultUser:         "",
		MaxMessageBytes:     MessageBytesMax + 1,
		DrainSeconds:        -1,
		MemoryHigh:          1.1,
		DiskFreeMin:         "1XB",
		LogLevel:            "loud",
		LogFormat:           "xml",
		Cluster:             "1=",
		Standby:             true,
		LoadDefinitions:     "d",
		StandbyClients:      "eat",
		LinkServeTokenFile:  "t",
		LinkTLSCert:         "c",
		LinkHoldDiskPercent: 101,
	}
	var f Faults
	if !errors.As(c.Validate(), &f) {
		t.Fatal("no faults")
	}
	for _, key := range []string{
		"data", "node-id", "amqp", "amqps", "admin", "peer", "groups", "join", "tls-login-from", "peer-tls-cert", "default-user",
		"max-message-bytes", "memory-high", "disk-free-min", "drain-seconds", "log-level", "log-format", "cluster",
		"link-source", "load-definitions", "standby-clients", "link-tls-cert", "link-hold-seconds", "link-hold-disk-percent",
	} {
		if !strings.Contains("\n"+f.Error(), "\n--"+key+": ") {
			t.Errorf("no fault of --%s in:\n%v", key, f)
		}
	}
	if c.Cluster = ""; !strings.Contains(c.Validate().Error(), "\n--standby: cannot be combined with --join") {
		t.Errorf("no fault of --standby in:\n%v", c.Validate())
	}
}

func TestMembers(t *testing.T) {
	for _, c := range []struct {
		cluster string
		want    map[uint64]string
	}{
		{"", map[uint64]string{1: "127.0.0.1:7400"}},
		{"1=a:1,2=b:2, 3=[::1]:3", map[uint64]string{1: "a:1", 2: "b:2", 3: "[::1]:3"}},
		{"1=a:1,1=b:2", nil},
		{"0=a:1", nil},
		{"1=:1", nil},
		{"1=a:0", nil},
		{"a:1", nil},
	} {
		cfg := Default()
		cfg.Cluster = c.cluster
		got, err := cfg.Members()
		if (err == nil) != (c.want != nil) || (err == nil && !reflect.DeepEqual(got, c.want)) {
			t.Errorf("%q: %v, %v, want %v", c.cluster, got, err, c.want)
		}
	}
}

func TestAClusterMustNameTheNode(t *testing.T) {
	c := Default()
	c.NodeID, c.Cluster = 3, "1=a:1,2=b:2"
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "--cluster") {
		t.Errorf("error %v, want one about --cluster", err)
	}
}

func TestALinkWithoutTLSServesOnlyThisHost(t *testing.T) {
	for address, good := range map[string]bool{
		"127.0.0.1:7500": true,
		"[::1]:7500":     true,
		"localhost:1":    true,
		"":               true,
		":7500":          true,
		"0.0.0.0:7500":   false,
		"10.0.0.1:1":     false,
	} {
		c := Default()
		c.LinkServeTokenFile, c.Link = "tokens", address
		if err := c.Validate(); (err == nil) != good {
			t.Errorf("--link %q: %v", address, err)
		}
		c.LinkTLSCert, c.LinkTLSKey = "c", "k"
		if err := c.Validate(); err != nil {
			t.Errorf("--link %q with TLS: %v", address, err)
		}
	}
}

func TestATextSettingWithoutAValueIsRefused(t *testing.T) {
	for _, file := range []string{"default-pass: #secret\n", "default-pass:\n", "default-pass: ~\n", "data:\n"} {
		if _, err := load(t, nil, file); err == nil || !strings.Contains(err.Error(), "belongs in quotes") {
			t.Errorf("%q: %v", file, err)
		}
	}
	for name, c := range map[string]func() (Config, error){
		"a variable": func() (Config, error) { return load(t, nil, "", "UNDERSTUDY_DEFAULT_PASS=") },
		"a flag":     func() (Config, error) { return load(t, []string{"--default-pass", ""}, "") },
		"a file":     func() (Config, error) { return load(t, nil, "default-pass: ''\n") },
	} {
		if _, err := c(); err == nil || !strings.Contains(err.Error(), "--default-pass: must not be empty") {
			t.Errorf("an empty password by %s: %v", name, err)
		}
	}
}

func TestLoopbackUsers(t *testing.T) {
	for text, want := range map[string][]string{"guest": {"guest"}, "none": nil, "a, b": {"a", "b"}, "": nil} {
		if got := (Config{Loopback: text}).LoopbackUsers(); !slices.Equal(got, want) {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestAnInconspicuousMistakeInAFileIsNamedWithItsLine(t *testing.T) {
	for file, want := range map[string]string{
		"groups: 2\ndefault-user: J\xfcrgen\n": "line 2 is not UTF-8",
		"groups: 2\ndata\u00a0: x: y\n":        "line 2 has a no-break space",
		"```yaml\ngroups: 2\n```":              "line 1 (```)",
	} {
		if _, err := load(t, nil, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

func TestAFaultOfASettingsFileNamesItsLine(t *testing.T) {
	_, err := load(t, nil, "node-id: 2\ndefault-password: x\n\ndefault-pass: #secret\ngroups: 2\n")
	for _, want := range []string{`no such setting: default-password, in .*, line 2 `, `has no value in .*, line 4:`} {
		if err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOnlyASettingOrRabbitMQsConfigurationBringsAnUnsafeValue(t *testing.T) {
	const tls = "UNDERSTUDY_AMQPS=:5671 "
	for environ, want := range map[string][3]string{
		"":                            {":5672", "post", ReadersTagged},
		tls:                           {"", "post", ReadersTagged},
		tls + "UNDERSTUDY_AMQP=:5672": {":5672", "post", ReadersTagged},
		tls + "SYS_PREFIX=. UNDERSTUDY_RABBITMQ_CONFIG=true":                            {":5672", "get", ReadersAuto},
		"SYS_PREFIX=. UNDERSTUDY_RABBITMQ_CONFIG=true UNDERSTUDY_REPORT_READERS=tagged": {":5672", "get", ReadersTagged},
	} {
		c, err := load(t, nil, "", strings.Fields(environ)...)
		if got := [3]string{c.AMQP, c.AuthHTTPMethod, c.ReportReaders}; err != nil || got != want {
			t.Errorf("%s: got %q (%v), want %q", environ, got, err, want)
		}
	}
}

func TestRabbitMQsConfigurationAdmitsOnlyTheBackendsThatItNames(t *testing.T) {
	const switched = "SYS_PREFIX=. UNDERSTUDY_RABBITMQ_CONFIG=true "
	for environ, want := range map[string]string{
		"":       "oauth2 local ldap http",
		switched: "local",
		switched + "UNDERSTUDY_AUTH_BACKENDS=ldap":              "ldap",
		switched + "UNDERSTUDY_AUTH_HTTP_USER_PATH=http://auth": "local http",
	} {
		c, err := load(t, nil, "", strings.Fields(environ)...)
		if got := strings.Join(c.AuthOrder(), " "); err != nil || got != want {
			t.Errorf("%s: got %q (%v), want %q", environ, got, err, want)
		}
	}
}
