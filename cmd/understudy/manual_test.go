package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/cmd/internal/tools/ctl"
)

// chapters maps the first setting of each section of the manual to the section's title.
var chapters = map[string]string{
	"data": "Node", "cluster": "Cluster", "tls-cert": "TLS", "link": "Replication", "default-user": "Users and definitions",
	"ldap-servers": "LDAP", "max-message-bytes": "Limits", "log-level": "Logging and settings file", "otlp-endpoint": "Tracing",
	"auth-backends": "Login backends and HTTP authentication", "history-hours": "Message history", "encryption-key-file": "Encryption",
}

func TestTheManualHasEverySetting(t *testing.T) {
	var text strings.Builder
	var rows [][]string
	titles := []string{"Setting", "Default", "Meaning"}
	flags := serveCommand().Flags()
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if title, ok := chapters[f.Name]; ok {
			if rows != nil {
				text.WriteString(manual.Table(titles, rows) + "\n")
			}
			rows = nil
			fmt.Fprintf(&text, "### %s\n\n", title)
		}
		meaning := f.Usage
		if config.IsRule(f.Name) {
			meaning += " (a reloadable [rule](operate.md#rules-of-a-cluster))"
		} else if config.Reloadable(f.Name) {
			meaning += " ([reloadable](operate.md#change-settings))"
		}
		rows = append(rows, []string{"`" + f.Name + "`", defaultOf(f), meaning})
	})
	text.WriteString(manual.Table(titles, rows))
	for name := range chapters {
		if flags.Lookup(name) == nil {
			t.Errorf("there is no setting %s for a chapter to begin with", name)
		}
	}
	manual.Check(t, manual.Reference, "settings", text.String())
}

func defaultOf(f *pflag.Flag) string {
	if f.DefValue == "" || (f.DefValue == "0" && f.Name == "link-seed") {
		return ""
	}
	return "`" + f.DefValue + "`"
}

// foreign are flags of other programs that the manual names.
var foreign = []string{
	"rname", "node", "now", "name", "read-only", "ignore-missing", "from-literal", "set", "enable-feature", "preserve-env",
	"from-file", "values", "no-block",
}

var flagInText = regexp.MustCompile(`(?:^|[\s` + "`" + `(])--([a-z][a-z0-9-]*)`)

func TestTheManualInventsNoFlag(t *testing.T) {
	known := map[string]bool{}
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		cmd.InitDefaultHelpFlag()
		cmd.Flags().VisitAll(func(f *pflag.Flag) { known[f.Name] = true })
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk(root())
	for _, g := range ctl.Groups() {
		for _, m := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(strings.Join(g.Usages, " ")+ctl.CommonUsage, -1) {
			known[m[1]], known["no-"+m[1]] = true, true
		}
	}
	for page, text := range manual.Pages(t) {
		for _, m := range flagInText.FindAllStringSubmatch(text, -1) {
			if !known[m[1]] && !slices.Contains(foreign, m[1]) {
				t.Errorf("%s tells of --%s, which no command has", page, m[1])
			}
		}
	}
}

// common lists the flags that the manual describes once, instead of for each command.
var common = []string{"admin-url", "admin-ca", "user", "json", "amqp-url", "amqp-ca", "context", "help"}

func TestTheManualHasEveryCommand(t *testing.T) {
	var rows [][]string
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Name() == "help" || cmd.Name() == "completion" {
			return
		}
		if cmd.HasSubCommands() {
			for _, c := range cmd.Commands() {
				walk(c)
			}
			return
		}
		use := strings.TrimPrefix(cmd.CommandPath(), "understudy ") + strings.TrimPrefix(cmd.Use, cmd.Name())
		rows = append(rows, []string{"`" + use + "`", cmd.Short, flagsOf(cmd)})
	}
	walk(root())
	manual.Check(t, manual.Reference, "commands", manual.Table([]string{"Command", "Purpose", "Flags"}, rows))
}

func flagsOf(cmd *cobra.Command) string {
	if cmd.Name() == "serve" {
		return "[settings](#settings)"
	}
	var all []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(common, f.Name) {
			all = append(all, "`--"+f.Name+"`")
		}
	})
	return strings.Join(all, ", ")
}
