package rabbitfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Places says where a configuration is. Variables such as RABBITMQ_CONFIG_FILE override Dir.
type Places struct {
	Dir     string   // has the files under their usual names; "" for none
	Main    string   // replaces rabbitmq.conf unless it is ""
	Environ []string // as from os.Environ
	Homes   []string // the directories that may have the file .erlang.cookie

	// ReadFile returns the text of a file in UTF-8, with LF line ends.
	ReadFile func(path string) (string, error)
}

type reader struct {
	Places
	entries   Entries
	variables Entries
	included  map[string]int  // how often each file was included
	including map[string]bool // the files whose inclusions are being read
	faults    []error
}

func newReader(p Places) *reader {
	return &reader{Places: p, entries: Entries{}, variables: Entries{}, included: map[string]int{}, including: map[string]bool{}}
}

// Read returns a configuration, or an error with all of its syntax errors and unreadable files.
func Read(p Places) (Entries, error) {
	r := newReader(p)
	r.environment()
	bitnami := r.findBitnami()
	if bitnami.Key != "" {
		r.bitnamiVariables()
	}
	r.file(r.mainFile(), r.settings)
	for _, path := range r.additionalFiles() {
		r.file(path, r.conf)
	}
	r.substitute()
	r.file(r.place("RABBITMQ_ADVANCED_CONFIG_FILE", "advanced.config"), r.terms)
	r.arguments()
	r.cookieFile()
	r.distribution()
	r.plugins()
	if bitnami.Key != "" {
		r.bitnamiSettings(bitnami)
	}
	for _, v := range r.variables.Below(variablePrefix) {
		if v.Value != "" {
			r.entries[v.Key] = v
		}
	}
	return r.entries, errors.Join(r.faults...)
}

func (r *reader) fail(origin, format string, args ...any) {
	r.faults = append(r.faults, fmt.Errorf("%s: %s", origin, fmt.Sprintf(format, args...)))
}

// place returns the path that a variable names, or else that of a file in Dir.
func (r *reader) place(variable, name string) string {
	if path := r.variables[variable].Value; path != "" || r.Dir == "" {
		return path
	}
	return filepath.Join(r.Dir, name)
}

// file parses a file if it exists. A directory counts as missing, as in RabbitMQ: Docker creates
// one when the file to mount does not exist.
func (r *reader) file(path string, parse func(path, text string)) {
	if path == "" || isDir(path) {
		return
	}
	switch text, err := r.ReadFile(path); {
	case err == nil:
		parse(path, text)
	case !errors.Is(err, fs.ErrNotExist):
		r.faults = append(r.faults, err)
	}
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// mainFile returns the path of rabbitmq.conf or rabbitmq.config. RabbitMQ prefers the latter.
func (r *reader) mainFile() string {
	path := cmp.Or(r.Main, r.place("RABBITMQ_CONFIG_FILE", "rabbitmq"))
	if ext := filepath.Ext(path); path == r.Main || ext == ".conf" || ext == ".config" {
		return path
	}
	if info, err := os.Stat(path + ".config"); err == nil && !info.IsDir() {
		return path + ".config"
	}
	return path + ".conf"
}

// additionalFiles returns the files of conf.d, in name order.
func (r *reader) additionalFiles() []string {
	pattern := r.place("RABBITMQ_CONFIG_FILES", "conf.d")
	if isDir(pattern) {
		if _, err := os.ReadDir(pattern); err != nil { // Glob would report no files
			r.faults = append(r.faults, err)
		}
		pattern = filepath.Join(pattern, "*.conf")
	}
	paths, err := filepath.Glob(pattern)
	if err != nil {
		r.fail("RABBITMQ_CONFIG_FILES", "expected a directory, or a pattern such as /etc/rabbitmq/conf.d/*.conf")
	}
	return paths
}

// settings parses the main file, which has either format whatever its name.
func (r *reader) settings(path, text string) {
	if p := (parser{rest: text}); p.accept("[") {
		r.terms(path, text)
	} else {
		r.conf(path, text)
	}
}

func (r *reader) plugins() {
	if v := r.variables["RABBITMQ_ENABLED_PLUGINS"]; v.Value != "" {
		for name := range strings.FieldsSeq(strings.ReplaceAll(v.Value, ",", " ")) {
			r.entries.put(Plugin+name, "true", v.Origin)
		}
		return
	}
	r.file(r.place("RABBITMQ_ENABLED_PLUGINS_FILE", "enabled_plugins"), func(path, text string) {
		for _, name := range r.list(path, text) {
			r.entries.put(Plugin+name.text, "true", lineOf(path, name.line))
		}
	})
}
