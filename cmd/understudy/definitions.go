package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/largeimport"
)

// importTimeout bounds the import of definitions, which may be many.
const importTimeout = 5 * time.Minute

func definitionsCommand() *cobra.Command {
	return group("definitions", "Export and import everything but messages, in RabbitMQ's JSON format", exportDefinitions(),
		importDefinitions())
}

// definitionsPath returns the API path for one vhost, or for all if vhost is empty.
func definitionsPath(vhost string) string {
	if vhost == "" {
		return "/api/definitions"
	}
	return "/api/definitions/" + url.PathEscape(vhost)
}

func exportDefinitions() *cobra.Command {
	var vhost string
	cmd := verb("export [FILE]", "Export the definitions to a file, or print them", cobra.MaximumNArgs(1),
		func(c *client, args []string) error {
			if len(args) > 0 {
				c.Activity = "exporting definitions"
			}
			text, err := c.Get(definitionsPath(vhost))
			if err != nil {
				return err
			}
			if len(args) == 0 {
				_, err = c.out.Write(text)
				return err
			}
			return os.WriteFile(args[0], text, 0o600) // the export contains password hashes
		})
	cmd.Flags().StringVar(&vhost, "vhost", "", "export only this vhost")
	return cmd
}

// definitionsImport is one run of definitions import.
type definitionsImport struct {
	*client
	vhost, file string
	skip, dry   bool
}

func importDefinitions() *cobra.Command {
	var x definitionsImport
	cmd := verb("import FILE", "Merge definitions from a file; a file with any error changes nothing", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			x.client = c
			x.file = args[0]
			c.Timeout = importTimeout
			return x.run()
		})
	x.addFlags(cmd)
	cmd.Flags().StringVar(&x.vhost, "vhost", "", "import one vhost's definitions into this vhost")
	return cmd
}

func (x *definitionsImport) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&x.skip, "skip-refused", false, "skip and list the invalid entries, and import the rest")
	cmd.Flags().BoolVar(&x.dry, "dry-run", false, "only show what would be created and changed")
}

func (x *definitionsImport) run() error {
	text, err := os.ReadFile(x.file)
	if err != nil {
		return fmt.Errorf("cannot read the definitions: %w", err)
	}
	return x.importText(text)
}

// importText starts with a dry run, which supplies the summary: like RabbitMQ's, a real import returns
// none.
func (x *definitionsImport) importText(text []byte) error {
	if largeimport.Needed(text) {
		return x.runInParts(text)
	}
	x.Activity = "checking " + x.file
	response, err := x.post(text, true)
	if err != nil || len(response) == 0 { // a server without dry runs has imported the file
		return err
	}
	if x.dry && x.json {
		_, err = x.out.Write(response)
		return err
	}
	var p api.ImportPreview
	if err := x.Decode(response, &p); err != nil {
		return err
	}
	if x.dry {
		return x.showPreview(&p)
	}
	x.Activity = "importing " + console.Counted(len(p.Made)+len(p.Changed), "definition")
	if response, err = x.post(text, false); err != nil {
		return err
	}
	done := api.Imported{LeftOut: []string{}}
	if len(response) > 0 {
		if err := x.Decode(response, &done); err != nil {
			return err
		}
	}
	p.LeftOut = done.LeftOut
	return x.showSummary(&p)
}

func (x *definitionsImport) runInParts(text []byte) error {
	post := func(activity string, part []byte, dry bool) ([]byte, error) {
		fmt.Fprintln(x.Progress, activity)
		x.Activity = activity
		return x.post(part, dry)
	}
	p, err := largeimport.Import{Vhost: x.vhost, Skip: x.skip, Dry: x.dry, Post: post}.Run(text)
	switch {
	case err != nil:
		return err
	case x.dry && !x.json:
		return x.showPreview(&p)
	}
	return x.showSummary(&p)
}

func (x *definitionsImport) post(text []byte, dry bool) ([]byte, error) {
	response, err := x.Do(http.MethodPost, fmt.Sprintf("%s?skip-refused=%v&dry-run=%v", definitionsPath(x.vhost), x.skip, dry), text)
	if err != nil && !x.skip && strings.HasPrefix(err.Error(), "400 ") {
		return nil, fmt.Errorf("%s: %w\n(if the file is valid JSON, --skip-refused imports the rest)", x.file, err)
	}
	return response, err
}

func (c *client) showPreview(p *api.ImportPreview) error {
	row := func(action string) func(api.Defined) []any {
		return func(x api.Defined) []any { return []any{action, x.Kind, orDash(x.Vhost), x.Name} }
	}
	if rows := append(rowsOf(p.Made, row("make")), rowsOf(p.Changed, row("change"))...); len(rows) > 0 {
		if err := table(c.out, []string{"WOULD", "KIND", "VHOST", "NAME"}, rows); err != nil {
			return err
		}
	}
	fmt.Fprintf(c.out, "%d to create, %d to change, %d unchanged\n", len(p.Made), len(p.Changed), p.Left)
	return c.showSkipped(p.LeftOut)
}

func (c *client) showSummary(p *api.ImportPreview) error {
	if c.json {
		return json.NewEncoder(c.out).Encode(p)
	}
	fmt.Fprintf(c.out, "imported: %d created%s, %d changed%s, %d unchanged\n",
		len(p.Made), byKind(p.Made), len(p.Changed), byKind(p.Changed), p.Left)
	return c.showSkipped(p.LeftOut)
}

func (c *client) showSkipped(faults []string) (err error) {
	if len(faults) > 0 {
		_, err = fmt.Fprintf(c.out, "%d skipped:\n%s\n", len(faults), strings.Join(faults, "\n"))
	}
	return err
}

// byKind returns a text such as " (1 exchange, 2 queues)", or nothing for an empty list.
func byKind(list []api.Defined) string {
	counts := map[string]int{}
	for _, x := range list {
		counts[x.Kind]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, console.Counted(counts[kind], kind))
	}
	if parts == nil {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}
