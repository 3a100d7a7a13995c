package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// acceptCommonForms makes the flags of every subcommand accept values in the same notations as a
// node's settings do.
func acceptCommonForms(cmd *cobra.Command) {
	cmd.Flags().VisitAll(config.AcceptCommonForms)
	for _, sub := range cmd.Commands() {
		acceptCommonForms(sub)
	}
}

// parseTime parses the value of a flag that takes a point in time. Unless the text is RFC 3339, it
// prints the result, because listings are in UTC while a time without a zone is local.
func parseTime(cmd *cobra.Command, flag, text string) (time.Time, error) {
	t, err := units.Time(text, time.Now())
	if err != nil {
		return t, console.Usagef("%s: %w", flag, err)
	}
	if _, err := time.Parse(time.RFC3339, text); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s %q is read as %s\n", flag, text, instant(t))
	}
	return t, nil
}

// parseObject parses a flag or argument that is a JSON object. The result is never nil.
func parseObject[V any](name, text, example string, object *map[string]V) error {
	if json.Unmarshal([]byte(text), object) != nil {
		return console.Usagef("%s is not a JSON object such as %s", name, example)
	}
	if *object == nil {
		*object = map[string]V{}
	}
	return nil
}

// compact returns a value that came from JSON as JSON on one line.
func compact(v any) string { return string(jsontext.Marshal(v)) }

// objectCell returns a table cell for a JSON object.
func objectCell[V any](object map[string]V) string {
	if len(object) == 0 {
		return "-"
	}
	return compact(object)
}

// keepPipedFlags replaces each token, key or certificate flag that names a pipe by an in-memory
// copy, which can be read repeatedly.
func keepPipedFlags(cmd *cobra.Command) (err error) {
	p := process.Pipes{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		names := func(suffix string) bool { return strings.HasSuffix(f.Name, suffix) }
		if path := f.Value.String(); slices.ContainsFunc([]string{"token-file", "key-file", "tls-cert", "tls-key", "-ca"}, names) {
			if err = errors.Join(err, console.Usage(p.Buffer(&path))); path != f.Value.String() {
				err = errors.Join(err, f.Value.Set(path))
			}
		}
	})
	return err
}
