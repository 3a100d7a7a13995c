package definitions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// Part is a definitions file with some entries of a larger one. It repeats the entries of earlier
// parts to which its own refer, so that a cluster can check all parts before it imports any.
type Part struct {
	Text     []byte
	Repeated map[api.Defined]bool // the objects that an earlier part defines
	places   []string             // by line of Text: the position in the larger file
}

var linePattern = regexp.MustCompile(`\bline \d+:`)

// Locate replaces the part's line numbers in an error text by those of the larger file.
func (p *Part) Locate(text string) string {
	return linePattern.ReplaceAllStringFunc(text, func(match string) string {
		line, _ := strconv.Atoi(match[len("line ") : len(match)-1])
		if line < 1 || line > len(p.places) {
			return match
		}
		return p.places[line-1] + ":"
	})
}

// Split divides the file into parts of about partBytes, which must be imported in order. It also
// returns the errors of the entries that could not be read, which no part has.
func (f *File) Split(partBytes int) ([]Part, Faults) {
	s := &splitter{file: f, limit: partBytes, defined: map[api.Defined][]item{}}
	s.finishPart()
	s.addSettings(true)
	s.addObjects()
	s.finishPart() // the remaining entries may change the importer's own login
	s.addAccounts()
	s.addSettings(false)
	s.finishPart()
	return s.parts, f.faults
}

// item identifies an entry of a file.
type item struct {
	section string
	index   int
}

// splitter is the state of File.Split.
type splitter struct {
	file    *File
	limit   int
	defined map[api.Defined][]item
	parts   []Part

	// These fields describe the part that is being filled.
	items    map[string]map[int]bool // by section
	repeated map[api.Defined]bool
	bytes    int
}

func vhostNamed(name string) api.Defined { return api.Defined{Kind: "vhost", Name: name} }
func userNamed(name string) api.Defined  { return api.Defined{Kind: "user", Name: name} }

func objectNamed(kind, vhost, name string) api.Defined {
	return api.Defined{Kind: kind, Vhost: vhost, Name: session.CleanName(name)}
}

// addSettings adds the vhosts and the parameters that must precede the queues, or else the other
// parameters.
func (s *splitter) addSettings(early bool) {
	for i, p := range s.file.GlobalParameters {
		if early == (p.Name == placement.Parameter) {
			s.add(item{"global_parameters", i})
		}
	}
	if early {
		for i, v := range s.file.Vhosts {
			s.define(vhostNamed(v.Name), item{"vhosts", i})
		}
	}
	for i, p := range s.file.Parameters {
		if early == (p.Component == api.ComponentOperatorPolicy) {
			s.add(item{"parameters", i}, vhostNamed(p.Vhost))
		}
	}
}

func (s *splitter) addObjects() {
	for i, p := range s.file.Policies {
		s.add(item{"policies", i}, vhostNamed(p.Vhost))
	}
	for i, x := range s.file.Exchanges {
		s.define(objectNamed("exchange", x.Vhost, x.Name), item{"exchanges", i}, vhostNamed(x.Vhost))
	}
	for i, q := range s.file.Queues {
		s.define(objectNamed("queue", q.Vhost, q.Name), item{"queues", i}, vhostNamed(q.Vhost))
	}
	for i, b := range s.file.Bindings {
		source := objectNamed("exchange", b.Vhost, b.Source)
		s.add(item{"bindings", i}, vhostNamed(b.Vhost), source, objectNamed(b.DestinationType, b.Vhost, b.Destination))
	}
}

func (s *splitter) addAccounts() {
	for i, u := range s.file.Users {
		s.define(userNamed(u.Name), item{"users", i})
	}
	for i, p := range s.file.Permissions {
		s.add(item{"permissions", i}, vhostNamed(p.Vhost), userNamed(p.User))
	}
	for i, p := range s.file.TopicPermissions {
		s.add(item{"topic_permissions", i}, vhostNamed(p.Vhost), userNamed(p.User))
	}
}

// define adds an entry to which others may refer. A duplicate brings the earlier entries with it.
func (s *splitter) define(object api.Defined, x item, needs ...api.Defined) {
	s.add(x, append(needs, object)...)
	s.defined[object] = append(s.defined[object], x)
}

// add adds an entry to the current part, with the entries that define the objects that it needs.
func (s *splitter) add(x item, needs ...api.Defined) {
	if s.bytes >= s.limit {
		s.finishPart()
	}
	for _, object := range needs {
		earlier := s.defined[object]
		if len(earlier) == 0 || s.items[earlier[0].section][earlier[0].index] {
			continue
		}
		s.repeated[object] = true
		for _, y := range earlier {
			s.include(y)
		}
	}
	s.include(x)
}

func (s *splitter) include(x item) {
	if s.items[x.section] == nil {
		s.items[x.section] = map[int]bool{}
	}
	s.items[x.section][x.index] = true
	s.bytes += len(s.file.texts[x.section][x.index]) + len(",\n")
}

func (s *splitter) finishPart() {
	if len(s.items) > 0 {
		s.parts = append(s.parts, s.encode())
	}
	s.items = map[string]map[int]bool{}
	s.repeated = map[api.Defined]bool{}
	s.bytes = 0
}

// encode writes one entry on each line. Read has converted and ordered the entries of older
// versions, so the part names no such version.
func (s *splitter) encode() Part {
	p := Part{Repeated: s.repeated}
	var text bytes.Buffer
	fmt.Fprintf(&text, `{"understudy_feature_level":%d`, entry.Level)
	if s.file.ours {
		text.WriteString(`,"product_name":"Understudy"`)
	}
	for _, section := range slices.Sorted(maps.Keys(s.items)) {
		separator := fmt.Sprintf(",%q:[", section)
		for _, i := range slices.Sorted(maps.Keys(s.items[section])) {
			text.WriteString(separator)
			_ = json.Compact(&text, s.file.texts[section][i]) // it was decoded from JSON
			text.WriteByte('\n')
			p.places = append(p.places, s.file.places[section][i])
			separator = ","
		}
		text.WriteByte(']')
	}
	text.WriteByte('}')
	p.Text = text.Bytes()
	return p
}
