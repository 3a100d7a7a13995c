package rabbitfile

import (
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"testing"
)

// Every prefix of a file is either read or refused with its place, in each of the formats.
func TestTruncatedFilesAreReadOrRefusedWithTheirLine(t *testing.T) {
	for _, whole := range []string{
		"a.b\\.c = 'x' # y\nq = <<\n[1]\n>>\nr = $(q)$(r)\ns = '''\nt\n'''\nu = $(<s)\n",
		`[{rabbit, [{tcp_listeners, [{{0,0,0,0,0,0,0,1}, 1}, {}]}, {cluster_nodes, {['a@b'], disc}}, {m, #{<<"k"/utf8>> => -1.5}}]}].`,
		"A=\"x\\\n${B:-y}\"'z'\nSERVER_ERL_ARGS='-rabbit a [1]'\n",
		strings.Repeat("[", 2*nestingMax),
	} {
		for n := range len(whole) + 1 {
			_, err := Read(Places{Dir: "missing", ReadFile: func(string) (string, error) { return whole[:n], nil }})
			for line := range strings.Lines(fmt.Sprint(err)) {
				if err != nil && !strings.Contains(line, ", line ") {
					t.Errorf("%q: %s", whole[:n], line)
				}
			}
		}
	}
}

// read reads files in the directory d.
func read(files map[string]string, environ ...string) (Entries, error) {
	return Read(Places{Dir: "d", Environ: environ, ReadFile: func(path string) (string, error) {
		if text, ok := files[strings.TrimPrefix(path, "d/")]; ok {
			return text, nil
		}
		return "", fs.ErrNotExist
	}})
}

func TestValuesAreReadAsInRabbitMQOrElseAsInReleasedVersions(t *testing.T) {
	for text, want := range map[string]string{
		"k = '''a#b''' # c":                      "a#b",
		"k = '''\n a \n\nb = it's\n'''\nx = y":   " a \n\nb = it's",
		"k = 'a \nb'":                            "a \nb",
		"a = 1\nb = $(a)2\nc = $(b)3\nk = $(c)4": "1234",
		"k = $( ONE )$(NESTED)":                  "11",
		"k = $(< secret)":                        "a#1",
		"include missing.conf\nk = 1":            "1",
		// RabbitMQ refuses the following.
		"k = <<\na\n>>":            "a",
		"k = 'a\n# it's":           "'a",
		"k = 'a'b":                 "'a'b",
		"k = $( UNSET )$(a!)":      "$( UNSET )$(a!)",
		"k = $(ODD)":               "$(UNSET)$(ODD)",
		"ONE = $(ONE)\nk = $(ONE)": "1",
	} {
		files := map[string]string{"rabbitmq.conf": text, "secret": "a#$(ONE)\n"}
		entries, err := read(files, "ONE=1", "NESTED=$(ONE)", "ODD=$(UNSET)$(ODD)")
		if got := entries["k"].Value; err != nil || got != want {
			t.Errorf("%q gives %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestEndlessReferencesAreRefused(t *testing.T) {
	doubling := "k0 = x\n"
	for i := range 60 {
		doubling += fmt.Sprintf("k%d = $(k%d)$(k%d)\n", i+1, i, i)
	}
	for text, want := range map[string]string{
		"a = $(b)\nb = $(a)": "refers to itself", doubling: "is longer than", "a = $(<missing)": "cannot be read",
	} {
		if _, err := read(map[string]string{"rabbitmq.conf": text}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: %v", text, err)
		}
	}
}

func TestTheHostNameAndBitnamisFilesBecomeValues(t *testing.T) {
	files := map[string]string{"rabbitmq-env.conf": "NODENAME=rabbit@$(hostname -s)\nHOST=\"`hostname`\"", "password": "made-up\n"}
	entries, err := read(files, "HOSTNAME=a.example", "RABBITMQ_PASSWORD_FILE=password")
	want := map[string]string{
		"RABBITMQ_NODENAME": "rabbit@a", "RABBITMQ_HOST": "a.example", "default_user": "user", "default_pass": "made-up",
	}
	if got := entries.Values(); err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}
