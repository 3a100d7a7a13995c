package deployment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// descriptionFile is the operator's description of the deployment. It has no secret.
const descriptionFile = "deployment.yaml"

const descriptionComment = "Edit this file, and run understudy deployment write with its directory. docs/declared.md lists the keys."

// pathKeys name files, relative to the deployment's directory.
var pathKeys = []string{"witness-ca", "witness-token-file", "s3-ca", "s3-credentials-file", "certificates"}

// texts returns the fields that have one value, by their keys. A key has the name of its flag.
func (d *Description) texts() map[string]*string {
	return map[string]*string{
		"namespace": &d.Namespace, "witness": &d.Witness, "witness-ca": &d.WitnessCA, "witness-token-file": &d.WitnessToken,
		"backup-to": &d.BackupTo, "s3-endpoint": &d.Store.Endpoint, "s3-region": &d.Store.Region, "s3-ca": &d.Store.CA,
		"s3-credentials-file": &d.Store.Credentials, "certificates": &d.certificates,
	}
}

// file is a descriptionFile.
type file struct {
	path   string
	root   *yaml.Node
	edited []byte         // the new text, if flags have changed it
	lines  map[string]int // by the way in which errors name a value, such as --witness
}

// openFile reads the description in a directory, and applies the values of flags to it.
func openFile(dir string, flags Description) (*file, error) {
	f := &file{path: filepath.Join(dir, descriptionFile), lines: map[string]int{}}
	text, err := config.ReadFile(f.path)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && len(flags.Sites) == 0:
		return nil, fmt.Errorf("%s does not exist: create it with --site and the other flags, as in docs/declared.md", f.path)
	case err != nil && !missing:
		return nil, err
	}
	if f.root, err = config.ParseYAML(text); err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	if f.root.Kind != yaml.MappingNode {
		f.root = &yaml.Node{Kind: yaml.MappingNode, HeadComment: descriptionComment}
	}
	return f, f.apply(flags)
}

// apply changes the keys that flags give. With --site, the flags are the whole description, and replace all keys that have one.
func (f *file) apply(flags Description) error {
	whole, changed := len(flags.Sites) > 0, false
	set := func(key string, given bool, value *yaml.Node) {
		if given || whole {
			f.set(key, given, value)
			changed = true
		}
	}
	sites := &yaml.Node{Kind: yaml.MappingNode}
	for _, text := range flags.Sites {
		name, hosts, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return fmt.Errorf("--site: %q is not NAME=HOST,HOST,HOST", text)
		}
		sites.Content = append(sites.Content, scalar(name), list(strings.Split(strings.ReplaceAll(hosts, " ", ""), ",")))
	}
	set("sites", whole, sites)
	set("kubernetes", flags.Kubernetes, &yaml.Node{Kind: yaml.ScalarNode, Value: "true"})
	set("sidecars", len(flags.Sidecars) > 0, list(flags.Sidecars))
	texts := flags.texts()
	delete(texts, "certificates") // it has no flag
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		value := *texts[key]
		if value != "" && slices.Contains(pathKeys, key) && !filepath.IsAbs(value) {
			absolute, _ := filepath.Abs(value) // the directory's own path has been made absolute
			value, _ = filepath.Rel(filepath.Dir(f.path), absolute)
		}
		set(key, value != "", scalar(value))
	}
	if !changed {
		return nil
	}
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	err := errors.Join(e.Encode(f.root), e.Close())
	f.edited = text.Bytes()
	return err
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

func list(items []string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, item := range items {
		n.Content = append(n.Content, scalar(item))
	}
	return n
}

// set gives a key a value and keeps its comments, or removes it unless it is wanted.
func (f *file) set(key string, wanted bool, value *yaml.Node) {
	all := f.root.Content
	at := 0
	for at < len(all) && all[at].Value != key {
		at += 2
	}
	switch {
	case at == len(all) && wanted:
		f.root.Content = append(all, scalar(key), value)
	case wanted:
		value.LineComment = all[at+1].LineComment
		all[at+1] = value
	case at < len(all):
		f.root.Content = slices.Delete(all, at, at+2)
	}
}

// each calls take for the entries of a map, which may be empty.
func (f *file) each(n *yaml.Node, take func(key, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode && n.ShortTag() != "!!null" {
		return f.errorAt(n, "expected lines of the form KEY: VALUE")
	}
	seen := map[string]bool{}
	for entry := range slices.Chunk(n.Content, 2) {
		key, value := entry[0], cmp.Or(entry[1].Alias, entry[1])
		if seen[key.Value] {
			return f.errorAt(key, "%s is given twice", key.Value)
		}
		seen[key.Value] = true
		if err := take(key, value); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) errorAt(n *yaml.Node, format string, arguments ...any) error {
	if n.Line == 0 { // a flag has made it
		return fmt.Errorf(format, arguments...)
	}
	return fmt.Errorf("%s, line %d: %s", f.path, n.Line, fmt.Sprintf(format, arguments...))
}

// items decodes a list of texts, or one text with commas.
func (f *file) items(n *yaml.Node) (items []string, err error) {
	if text := ""; n.Decode(&text) == nil {
		return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' }), nil
	}
	if n.Decode(&items) != nil || len(items) != len(n.Content) {
		return nil, f.errorAt(n, "expected a list of hosts, such as [10.0.0.1, 10.0.0.2, 10.0.0.3]")
	}
	return items, nil
}

// decode returns the file's description.
func (f *file) decode() (d Description, err error) {
	d = Description{Namespace: "default", hostSettings: map[string]*yaml.Node{}, rotate: map[string]string{}}
	err = f.each(f.root, func(key, value *yaml.Node) (err error) {
		f.lines["--"+key.Value] = key.Line
		switch key.Value {
		case "sites":
			f.lines["--site"] = key.Line
			return f.each(value, func(name, hosts *yaml.Node) error {
				f.lines[fmt.Sprintf("--site %q", name.Value)] = name.Line
				items, err := f.items(hosts)
				d.Sites = append(d.Sites, name.Value+"="+strings.Join(items, ","))
				return err
			})
		case "sidecars":
			f.lines["--sidecar"] = key.Line
			d.Sidecars, err = f.items(value)
			return err
		case "lost":
			d.lost, err = f.items(value)
			for i, host := range d.lost {
				d.lost[i] = canonical(host)
			}
			return err
		case "kubernetes":
			if value.Decode(&d.Kubernetes) != nil {
				return f.errorAt(value, "expected true or false")
			}
			return nil
		case "settings":
			d.settings = value
			return f.checkSettings(value)
		case "hosts":
			return f.each(value, func(host, settings *yaml.Node) error {
				d.hostSettings[canonical(host.Value)] = settings
				return f.checkSettings(settings)
			})
		case "rotate":
			return f.each(value, func(secret, step *yaml.Node) error {
				if d.rotate[secret.Value] = step.Value; step.Value != stepAdd && step.Value != stepUse {
					return f.errorAt(secret, "expected the step %s or %s", stepAdd, stepUse)
				}
				return nil
			})
		}
		return f.decodeText(&d, key, value)
	})
	return d, err
}

func (f *file) decodeText(d *Description, key, value *yaml.Node) error {
	field := d.texts()[key.Value]
	switch {
	case field == nil:
		return f.errorAt(key, "no such key: %s. A node's settings are indented below settings; the other keys are sites, kubernetes, "+
			"sidecars, hosts, lost, rotate, %s", key.Value, strings.Join(slices.Sorted(maps.Keys(d.texts())), ", "))
	case value.Decode(field) != nil:
		return f.errorAt(value, "expected one value")
	case *field != "" && slices.Contains(pathKeys, key.Value) && !filepath.IsAbs(*field):
		*field = filepath.Join(filepath.Dir(f.path), *field)
	}
	return nil
}

// derivedSettings follow from the other keys. A node with other values would miss its cluster, or evade their checks.
var derivedSettings = strings.Fields("node-id peer cluster site-name sites former-hosts default-user witness backup-to")

func (f *file) checkSettings(n *yaml.Node) error {
	return f.each(n, func(key, _ *yaml.Node) error {
		if slices.Contains(derivedSettings, settingName(key)) {
			return f.errorAt(key, "%s follows from the rest of the deployment, and cannot be set here", key.Value)
		}
		return nil
	})
}

var flagName = regexp.MustCompile(`--([a-z0-9-]+)( "[^"]*")?`)

func settingName(key *yaml.Node) string {
	return strings.ReplaceAll(strings.ToLower(key.Value), "_", "-")
}

// lineOfNamed returns the line of the first setting that a fault names and that one of the maps gives, or 0. A later map
// overrides an earlier one.
func lineOfNamed(fault string, given []*yaml.Node) (line int) {
	for _, named := range flagName.FindAllStringSubmatch(fault, -1) {
		for _, settings := range given {
			for entry := range slices.Chunk(settings.Content, 2) {
				if settingName(entry[0]) == named[1] {
					line = entry[0].Line
				}
			}
		}
		if line > 0 {
			break
		}
	}
	return line
}

// explain puts an error that names flags into the file's terms, unless flags were given.
func (f *file) explain(err error) error {
	named := flagName.FindAllString(err.Error(), -1)
	if f.edited != nil || len(named) == 0 {
		return err
	}
	text := flagName.ReplaceAllString(err.Error(), "$1$2")
	if strings.Contains(text, f.path) {
		return errors.New(text)
	}
	if at := slices.IndexFunc(named, func(name string) bool { return f.lines[name] > 0 }); at >= 0 {
		return fmt.Errorf("%s, line %d: %s", f.path, f.lines[named[at]], text)
	}
	return fmt.Errorf("%s: %s", f.path, text)
}
