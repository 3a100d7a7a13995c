package deployment

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

const described = `# our broker
sites:
  east: [a1, a2, a3]
  west:
    - b1
witness: etcd://w:2379/mq # at the office
backup-to: /backups
`

func describe(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, descriptionFile), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// rewrite writes a new description, and returns the files and the changes beyond the renewed certificates.
func rewrite(t *testing.T, dir, text string) (files map[string]string, changes []string) {
	t.Helper()
	describe(t, dir, text)
	p, err := Prepare(dir, Description{}, today)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range p.Changes {
		if names := slices.DeleteFunc(c.Names, func(name string) bool { return name == "tls.crt" }); len(names) > 0 || c.Action != Install {
			changes = append(changes, fmt.Sprint(c.Target, " ", c.Action, " ", names))
		}
	}
	if err := p.Write(); err != nil {
		t.Fatal(err)
	}
	return filesIn(t, dir), changes
}

func TestTheFileAloneRepeatsWhatTheFlagsHaveWritten(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("keys", []byte("access:hidden"), 0o600); err != nil {
		t.Fatal(err)
	}
	dir, d := filepath.Join(t.TempDir(), "mq"), pair()
	d.Store.Credentials, d.Sidecars = "keys", []string{"app"}
	text := write(t, dir, d, today)[descriptionFile]
	t.Chdir(t.TempDir())
	if _, changes := rewrite(t, dir, text); changes != nil || strings.Contains(text, "hidden") {
		t.Errorf("the changes are %q, from\n%s", changes, text)
	}
}

func TestFlagsKeepTheFilesCommentsAndSettings(t *testing.T) {
	dir := t.TempDir()
	rewrite(t, dir, described+"sidecars: [app]\nsettings: {log-level: debug}\n")
	text := write(t, dir, Description{Witness: "etcd://v:2379/mq"}, today)[descriptionFile]
	for _, want := range []string{"# our broker", "witness: etcd://v:2379/mq # at the office", "a2", "app", "log-level: debug"} {
		if !strings.Contains(text, want) {
			t.Errorf("the file lacks %q:\n%s", want, text)
		}
	}
	text = write(t, dir, Description{Sites: []string{"east=a1"}, BackupTo: None}, today)[descriptionFile]
	if strings.Contains(text, "witness") || strings.Contains(text, "app") || !strings.Contains(text, "log-level: debug") {
		t.Errorf("after a whole description, the file is\n%s", text)
	}
}

func TestEachChangeNamesItsHostsAndItsAction(t *testing.T) {
	for text, want := range map[string]string{
		described + "hosts: {A2: {log-level: debug}}":                  "hosts/a2 reload [log-level]",
		described + "hosts: {b1: {zone: x, log-level: debug}}":         "hosts/b1 restart [log-level zone]",
		described + "settings: {trace: 1%}\nhosts: {a1: {trace: off}}": "hosts/a1 reload [trace]; hosts/a2 reload [trace]; hosts/a3",
		strings.Replace(described, "a3", "a4", 1):                      "hosts/a4 join []; hosts/b1 restart [former-hosts sites]; prom",
		strings.Replace(described, "a1", "a4", 1):                      "sidecar install [sidecar.env]; hosts/a1 remove [node 1]",
		strings.Replace(described, "b1", "b2", 1):                      "hosts/b2 start []",
		strings.Replace(described, "b1", "b3", 1):                      "hosts/b1 stop []",
		strings.Replace(described, "  west", "  n: [c1]\n  west", 1):   "hosts/c1 start []",
		described + "sidecars: [app]":                                  "sidecar restart [sidecar.env]",
	} {
		dir := t.TempDir()
		rewrite(t, dir, described)
		files, changes := rewrite(t, dir, text)
		if got := strings.Join(changes, "; "); !strings.Contains(got, want) {
			t.Errorf("the changes are %s, want %s", got, want)
		}
		if strings.Contains(text, "trace") && !strings.Contains(files["hosts/a1/understudy.yaml"], `trace: "off"`) {
			t.Errorf("a host's own setting is overridden:\n%s", files["hosts/a1/understudy.yaml"])
		}
	}
}

func TestABadFileNamesItsLineAndChangesNothing(t *testing.T) {
	dir := t.TempDir()
	rewrite(t, dir, described)
	for text, want := range map[string]string{
		described + "log-level: debug":                            "line 8: no such key: log-level",
		described + "witness: none":                               "line 8: witness is given twice",
		described + "settings:\n\tlog-level: debug":               "line 9 is indented with a tab",
		described + "settings:\n  log-levl: debug":                "line 9 (did you mean log-level?)",
		described + "settings:\n  log-level: loud":                "deployment.yaml, line 9)",
		described + "settings:\n  node-id: 4":                     "line 9: node-id follows from",
		described + "settings:\n  default-pass: x":                "is a secret",
		described + "settings: {backup-encrypt-to: age1x}":        "line 8)",
		described + "settings:\n  amqps: off":                     "line 9)",
		described + "settings:\n  tls-cert: ''":                   "line 9)",
		described + "settings:\n  standby: true":                  "line 9)",
		described + "hosts:\n  b1:\n    link-seed: 1":             "line 10)",
		described + "settings:\n  restore-from: s3://":            "line 9)",
		described + "settings: {former-hosts: ''}":                "line 8: former-hosts follows from",
		described + "lost: [B1]":                                  "line 8: lost: b1 is also a host",
		described + "certificates: .":                             "line 8: certificates: the deployment's directory",
		strings.Replace(described, "b1", "127.0.0.1", 1):          `line 4: site "west": 127.0.0.1 is a loopback`,
		strings.Replace(described, "w:2379", "localhost:2379", 1): "line 6: witness: localhost is a loopback",
		described + "settings: {mqtt: 15672}":                     "line 8",
		described + "settings: {link: localhost:7500}":            "is a loopback address",
		described + "settings: [a]":                               "line 8: expected lines",
		described + "hosts: {c1: {zone: x}}":                      "line 8: hosts: c1 is no host",
		described + "s3-region: [a]":                              "line 8: expected one value",
		described + "witness-ca: nowhere":                         "line 8: witness-ca: open",
		described + "certificates: nowhere":                       "line 8: certificates: open",
		described + "kubernetes: maybe":                           "line 8: expected true or false",
		described + "rotate: {ca: use}":                           "line 8: rotate: no host knows the new ca",
		described + "rotate: {ca: now}":                           "line 8: expected the step",
		described + "rotate: {password: add}":                     "line 8: rotate: the directory has no password",
		described + "---\nwitness: none":                          "a second document",
		strings.Replace(described, "b1", "a1", 1):                 `line 4: site "west": a1 is listed twice`,
		strings.Replace(described, "b1", "b1: 7400", 1):           "line 5: expected a list of hosts",
		strings.Replace(described, ", a3", "", 1):                 `line 3: site "east": two nodes`,
		strings.Replace(described, "w:2379", "w", 1):              "line 6: witness",
		strings.Replace(described, "backup-to", "#", 1):           "backup-to is missing",
		"": "at least one site",
	} {
		describe(t, dir, text)
		before := filesIn(t, dir)
		err := tryWrite(dir, Description{}, today)
		if err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(filesIn(t, dir), before) {
			t.Errorf("want an error with %q and no change, got %v", want, err)
		}
	}
}

func TestEveryEditorsFileGivesTheSameResult(t *testing.T) {
	dir, text := t.TempDir(), described+"settings:\n  default-vhost: grüße\n"
	rewrite(t, dir, text)
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, saved := range []string{
		"\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", " \r"),
		"---\n" + strings.TrimSpace(text), string(wide),
	} {
		if _, changes := rewrite(t, dir, saved); changes != nil {
			t.Errorf("%q changes %q", saved, changes)
		}
	}
}

func TestHostsThatAreOneStepApartShareEverySecret(t *testing.T) {
	const all = "rotate: {ca: %s, peer-secret: %[1]s, sites-secret: %[1]s, backup-key: %[1]s}"
	for _, steps := range [][]string{{"add", "add", "use", "use", "", ""}, {"add", "use", "add", ""}, {"add", ""}} {
		dir := t.TempDir()
		first, _ := rewrite(t, dir, described)
		before := first
		for _, step := range steps {
			text := described
			if step != "" {
				text += fmt.Sprintf(all, step)
			}
			after, _ := rewrite(t, dir, text)
			wantCompatible(t, before, after)
			wantCompatible(t, after, before)
			before = after
		}
		replaced := len(steps) == 6
		for _, name := range []string{"hosts/a1/peer-secret", "hosts/a1/sites-secret", "hosts/a1/ca.crt", "hosts/a1/understudy.yaml"} {
			if strings.Contains(before[name], first[name]) == replaced || len(before[name]) > len(first[name])+8 {
				t.Errorf("after %q, %s is\n%s", steps, name, before[name])
			}
		}
		if keys := before[backupKeyFile]; !strings.Contains(keys, first[backupKeyFile]) || strings.Count(keys, "public key") != 2 {
			t.Errorf("after %q, a key of the backups is missing", steps)
		}
	}
}

// wantCompatible checks that a host with the files of one write accepts a host with those of another.
func wantCompatible(t *testing.T, accepting, calling map[string]string) {
	t.Helper()
	for _, name := range []string{"hosts/a1/peer-secret", "hosts/a1/sites-secret"} {
		if !slices.Contains(strings.Fields(accepting[name]), strings.Fields(calling[name])[0]) {
			t.Errorf("%s is refused", name)
		}
	}
	mixed := maps.Clone(calling)
	mixed["sidecar/ca.crt"] = accepting["sidecar/ca.crt"]
	if err := verify(mixed, "hosts/a1", "a1", today); err != nil {
		t.Error(err)
	}
}

func TestAnOlderCopyOfTheDirectoryBringsNoSecretBack(t *testing.T) {
	for secret, name := range map[string]string{"ca": "ca.key", "peer-secret": "peer-secret", "backup-key": backupKeyFile} {
		dir := t.TempDir()
		old, _ := rewrite(t, dir, described)
		for _, step := range []string{"rotate: {" + secret + ": add}", "rotate: {" + secret + ": use}", ""} {
			rewrite(t, dir, described+step)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(old[name]), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := tryWrite(dir, Description{}, today); err == nil || !strings.Contains(err.Error(), name+": it is not the one") {
			t.Errorf("the retired %s gives %v", name, err)
		}
	}
}

func TestOtherFilesFollowThePortsOfTheSettings(t *testing.T) {
	files, _ := rewrite(t, t.TempDir(), described+`settings: {amqps: 5999, admin: ":15999"}`+"\n"+`hosts: {b1: {link: ":7600"}}`)
	for name, want := range map[string]string{
		"sidecar/sidecar.env": "amqps://b1:5999", "operator.env": "https://a1:15999",
		"hosts/a1/understudy.yaml": "east=a3:7500,west=b1:7600",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %s:\n%s", name, want, files[name])
		}
	}
}

func TestGitIgnoresTheSecretsBesideEarlierRules(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*.swp"), 0o600); err != nil {
		t.Fatal(err)
	}
	rewrite(t, dir, described)
	if files, _ := rewrite(t, dir, described); files[".gitignore"] != "*.swp\n"+ignored {
		t.Errorf("the rules are\n%s", files[".gitignore"])
	}
}

// A mode that the command had chosen would stay in force after the standby's removal, and block all confirms.
func TestTheModeIsLeftToItsDefault(t *testing.T) {
	files, _ := rewrite(t, t.TempDir(), "sites: {east: [a1], west: [b1]}\nwitness: none\nbackup-to: none\n")
	text := files["hosts/a1/understudy.yaml"]
	if strings.Contains(text, "replication-mode") || !strings.Contains(text, "failover: manual") {
		t.Errorf("the settings are\n%s", text)
	}
}
