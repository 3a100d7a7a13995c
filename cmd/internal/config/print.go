package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// YAML returns c as a file for --config. Unless secrets is true, passwords are left out or masked.
func (c Config) YAML(secrets bool) ([]byte, error) {
	settings, err := c.yamlNode()
	if err != nil {
		return nil, fmt.Errorf("print settings: %w", err)
	}
	kept, note := settings.Content[:0], ""
	for pair := range slices.Chunk(settings.Content, 2) {
		key, value := pair[0], pair[1]
		switch {
		case isPassword(key.Value) && value.Value == "":
			continue
		case !secrets && (isPassword(key.Value) || (key.Value == keyCommandKey && value.Value != "")):
			note += "# " + key.Value + " is set but hidden: --show-secrets prints it\n"
			continue
		case !secrets:
			value.Value = safetext.Redact(value.Value)
		}
		key.HeadComment = strings.TrimSpace(note)
		note = ""
		kept = append(kept, key, value)
	}
	settings.Content = kept
	return yaml.Marshal(settings)
}

// yamlNode returns a mapping, whose content alternates between keys and values. A text of several
// lines gets quotes, because the library cannot read its own block if that begins with a tab.
func (c Config) yamlNode() (*yaml.Node, error) {
	blocks := map[string]string{}
	for _, s := range c.settings() {
		if text := s.value.String(); strings.Contains(text, "\n") {
			blocks[s.name] = text
			s.value.SetString("placeholder")
		}
	}
	var settings yaml.Node
	err := settings.Encode(c)
	for pair := range slices.Chunk(settings.Content, 2) {
		if text, ok := blocks[pair[0].Value]; ok {
			pair[1].Value = text
			pair[1].Style = yaml.DoubleQuotedStyle
		}
	}
	return &settings, err
}

// Unprinted returns a line for each part of RabbitMQ's configuration that YAML leaves out.
func (c Config) Unprinted() (lines []string) {
	for _, f := range c.RabbitMQ.Findings() {
		lines = append(lines, f.String())
	}
	for _, f := range c.RabbitMQ.Overridden() {
		lines = append(lines, f.Subject()+" is ignored, so "+f.Consequence())
	}
	if plan := c.RabbitMQ.Formation(); plan != nil && plan.Size != 1 {
		lines = append(lines, "the discovery of nodes has no settings, so it is not printed: "+plan.String())
	}
	if t := c.RabbitMQ.Translated; t != nil &&
		(t.Parameters != nil || t.UserTags != nil || t.UserPermissions != nil || t.UserVhosts != nil || t.OnlyTLS13 != nil) {
		lines = append(lines, "global parameters, TLS versions and the default user's rights have no settings, so they are not printed")
	}
	return lines
}
