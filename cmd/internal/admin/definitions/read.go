package definitions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session/auth"
)

// Faults lists the errors in a file, one line each.
type Faults []string

func (f Faults) Error() string { return strings.Join(f, "\n") }

func (f *Faults) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// or returns f as an error, or nil if it is empty.
func (f Faults) or() error {
	if len(f) == 0 {
		return nil
	}
	return f
}

// Source is a file's text, with its name where there are several.
type Source struct {
	Name string
	Text []byte
	// Configured marks a file that a node loads when it starts. RabbitMQ makes the bindings of such a
	// file in their order, so that order is kept.
	Configured bool
}

// lists returns a function for each section of a file, which decodes one entry into d. Entries are
// decoded separately, so that an error in one does not hide those in others.
func lists(d *api.Definitions) map[string]func(json.RawMessage) error {
	return map[string]func(json.RawMessage) error{
		"users":             into(&d.Users),
		"vhosts":            into(&d.Vhosts),
		"permissions":       into(&d.Permissions),
		"topic_permissions": intoTopicPermissions(&d.TopicPermissions),
		"parameters":        into(&d.Parameters),
		"global_parameters": into(&d.GlobalParameters),
		"policies":          into(&d.Policies),
		"queues":            intoWith(&d.Queues, api.DefinedQueue{Durable: true}),
		"exchanges":         intoWith(&d.Exchanges, api.DefinedExchange{Durable: true}),
		"bindings":          into(&d.Bindings),
	}
}

// into returns a function that decodes an entry and appends it to a list.
func into[T any](to *[]T) func(json.RawMessage) error {
	var zero T
	return intoWith(to, zero)
}

// intoWith returns a function that decodes an entry, with defaults for missing keys, and appends it
// to a list.
func intoWith[T any](to *[]T, defaults T) func(json.RawMessage) error {
	return func(text json.RawMessage) error {
		x := defaults
		if err := jsontext.Unmarshal(text, &x); err != nil {
			return jsontext.Explain(err)
		}
		*to = append(*to, x)
		return nil
	}
}

func intoTopicPermissions(to *[]api.TopicPermission) func(json.RawMessage) error {
	return func(text json.RawMessage) error {
		var entry api.NewTopicPermission
		if err := jsontext.Unmarshal(text, &entry); err != nil {
			return jsontext.Explain(err)
		}
		p, err := entry.Checked()
		if err == nil {
			*to = append(*to, p)
		}
		return err
	}
}

// File holds the readable entries of one or more definitions files.
type File struct {
	api.Definitions
	places  map[string][]string          // the position of each entry, by section
	texts   map[string][]json.RawMessage // the JSON of each entry, by section
	faults  Faults                       // the errors found while reading
	ignored Faults                       // the sections that have no effect
	partly  map[string]bool              // the sections with unreadable entries
	ours    bool                         // Understudy has exported one of the files
	scanned int                          // bytes that countLines has read; this must grow linearly with the file
}

func (f *File) countLines(text []byte) int {
	f.scanned += len(text)
	return bytes.Count(text, []byte("\n"))
}

// Text returns all entries that were read, as one definitions file.
func (f *File) Text() []byte {
	text, _ := json.Marshal(f.texts) // valid raw JSON always encodes
	return text
}

// Read parses definitions files. If vhost is not empty, all entries go into that vhost, whichever
// they name. Unknown top-level strings and numbers, which later RabbitMQ versions may add, are
// ignored. An unknown list is a fault, because ignoring it would lose its objects. Read returns
// Faults only for a text that is not a definitions file at all; Check reports the other faults.
func Read(vhost string, sources ...Source) (*File, error) {
	f := &File{places: map[string][]string{}, texts: map[string][]json.RawMessage{}, partly: map[string]bool{}}
	for _, s := range sources {
		if err := f.read(vhost, s); err != nil {
			if s.Name != "" {
				err = fmt.Errorf("%s: %w", s.Name, err)
			}
			return nil, Faults{err.Error()}
		}
	}
	if vhost != "" {
		within(&f.Definitions, vhost, &f.faults)
	}
	return f, nil
}

// read adds a file. A list may be there more than once, as in files that were put together by hand.
func (f *File) read(vhost string, s Source) error {
	text, err := jsontext.Read(s.Text)
	if err != nil {
		return err
	}
	counted, lines := int64(0), 1
	place := func(at int64) string { // at never decreases, so each byte is counted once
		lines += f.countLines(text[counted:at])
		counted = at
		line := fmt.Sprintf("line %d", lines)
		if s.Name != "" {
			return s.Name + ", " + line
		}
		return line
	}
	known := lists(&f.Definitions)
	d := json.NewDecoder(bytes.NewReader(text))
	if begin, _ := d.Token(); begin != json.Delim('{') {
		return errors.New("line 1: definitions must be a JSON object with lists such as \"queues\": [...]")
	}
	firstUser := len(f.Users)
	firstParameter := len(f.Parameters)
	firstPolicy := len(f.Policies)
	firstExchange := len(f.Exchanges)
	firstBinding := len(f.Bindings)
	version := ""
	ours := false
	hasLevel := false
	level := 0
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		name := fmt.Sprint(key)
		value := json.RawMessage{}
		if err := d.Decode(&value); err != nil {
			return err
		}
		begin := d.InputOffset() - int64(len(value))
		ours = ours || (name == "product_name" && string(value) == `"Understudy"`)
		if name == "understudy_feature_level" {
			hasLevel = true
			level, _ = strconv.Atoi(string(value)) // a malformed level counts as 0, the oldest
		}
		if name == "rabbit_version" || name == "rabbitmq_version" {
			_ = json.Unmarshal(value, &version) // a malformed version counts as none
		}
		read := known[name]
		switch {
		case read != nil && value[0] == '[':
			f.list(name, value, read, func(at int64) string { return place(begin + at) })
		case read != nil && string(value) != "null":
			f.partly[name] = true
			f.faults.add("%s: %s must be a list", place(begin), name)
		case read != nil:
		case vhost != "" && (name == "metadata" || name == "limits"): // RabbitMQ 4 exports these for one vhost
			if !saysNothing(value) {
				f.ignored.add("%s: %s: an import into one vhost does not read this section", place(begin), name)
			}
		case value[0] == '{' && string(value) != "{}", value[0] == '[' && string(value) != "[]":
			f.faults.add("%s: %s: unknown section", place(begin), name)
		}
	}
	f.nameOldHashes(firstUser)
	f.ours = f.ours || ours
	if ours && !feature.CheckedPolicyKeys.In(uint64(max(level, 0))) {
		f.markOldPolicies(firstPolicy, firstParameter)
	}
	if ours && !hasLevel {
		f.upgradeBridges(vhost, firstParameter)
	}
	if ours && core.ExportedWithOldHashing(uint64(max(level, 0))) {
		f.keepOldHashing(firstExchange)
	}
	if !ours && !s.Configured {
		f.guessBindingOrder(firstBinding, version)
	}
	return nil
}

// markOldPolicies marks the policies with unknown keys from the given indexes on, as a later version's export would.
// Otherwise that export could no longer be imported.
func (f *File) markOldPolicies(firstPolicy, firstParameter int) {
	for i := firstPolicy; i < len(f.Policies); i++ {
		if p := &f.Policies[i]; p.Exact == nil && unknownKeys(p.NewPolicy) != nil {
			p.Exact = &api.Exact{Legacy: true}
			f.texts["policies"][i] = jsontext.Marshal(p)
		}
	}
	for i := firstParameter; i < len(f.Parameters); i++ {
		p, policy := &f.Parameters[i], api.NewPolicy{}
		isPolicy := p.Component == api.ComponentOperatorPolicy && json.Unmarshal(p.Value, &policy) == nil
		if isPolicy && p.Exact == nil && unknownKeys(policy) != nil {
			p.Exact = &api.Exact{Legacy: true}
			f.texts["parameters"][i] = jsontext.Marshal(p)
		}
	}
}

// hasLimits reports whether the file has vhosts' limits as parameters. RabbitMQ's export repeats them in the vhosts.
func (f *File) hasLimits() bool {
	return slices.ContainsFunc(f.Parameters, func(p api.Parameter) bool { return p.Component == api.ComponentLimits })
}

// nameOldHashes sets the algorithm of the MD5 hashes among the users from first on. Exports before
// RabbitMQ 3.6.1 name no algorithm, and the oldest no version, so the length of the hash decides.
func (f *File) nameOldHashes(first int) {
	for i := first; i < len(f.Users); i++ {
		u := &f.Users[i]
		if u.HashingAlgorithm == "" && u.PasswordHash != nil && *u.PasswordHash != "" &&
			auth.CheckHash(*u.PasswordHash, auth.AlgorithmMD5) == nil {
			u.HashingAlgorithm = auth.AlgorithmMD5
		}
	}
}

// upgradeBridges rewrites the parameters from the index first on, which a version before
// 0.3.0 has exported, so that their URIs keep their meaning.
func (f *File) upgradeBridges(vhost string, first int) {
	for i := first; i < len(f.Parameters); i++ {
		p := &f.Parameters[i]
		b := bridge.Bridge{Vhost: cmp.Or(vhost, p.Vhost), Component: p.Component, Value: string(p.Value)}
		if value := b.CurrentValue(); value != b.Value {
			p.Value = json.RawMessage(value)
			f.texts["parameters"][i], _ = json.Marshal(p) // it was decoded from JSON
		}
	}
}

// list decodes the entries of one section of a definitions file, such as its queues.
func (f *File) list(name string, text json.RawMessage, read func(json.RawMessage) error, place func(int64) string) {
	d := json.NewDecoder(bytes.NewReader(text))
	_, _ = d.Token() // skip the opening bracket
	for d.More() {
		var entry json.RawMessage
		if err := d.Decode(&entry); err != nil {
			return // unreachable: the whole text was validated as JSON
		}
		at := place(d.InputOffset() - int64(len(entry)))
		if err := read(entry); err != nil {
			f.partly[name] = true
			f.faults.add("%s: %s: %v", at, name, err)
			continue
		}
		f.places[name] = append(f.places[name], at)
		f.texts[name] = append(f.texts[name], entry)
	}
}

// within assigns all entries to vhost. Cluster-wide sections are reported as faults and dropped.
func within(d *api.Definitions, vhost string, faults *Faults) {
	for name, n := range map[string]int{
		"users": len(d.Users), "vhosts": len(d.Vhosts), "permissions": len(d.Permissions), "topic_permissions": len(d.TopicPermissions),
	} {
		if n > 0 {
			faults.add("%s: this section belongs to the whole cluster, and cannot be imported into one vhost", name)
		}
	}
	d.Users = nil
	d.Vhosts = nil
	d.Permissions = nil
	d.TopicPermissions = nil
	for i := range d.Parameters {
		d.Parameters[i].Vhost = vhost
	}
	for i := range d.Policies {
		d.Policies[i].Vhost = vhost
	}
	for i := range d.Queues {
		d.Queues[i].Vhost = vhost
	}
	for i := range d.Exchanges {
		d.Exchanges[i].Vhost = vhost
	}
	for i := range d.Bindings {
		d.Bindings[i].Vhost = vhost
	}
	slices.SortFunc(*faults, cmp.Compare)
}
