package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// importTimeout bounds the import of definitions, which may be many.
const importTimeout = 5 * time.Minute

// definitionsCommand are the verbs of definitions.
func definitionsCommand() *cobra.Command {
	return group("definitions", "Users, vhosts, queues and all else but messages, as RabbitMQ's JSON", exportDefinitions(), importDefinitions())
}

// definitionsPath is the API's path, of one vhost where one is named.
func definitionsPath(vhost string) string {
	if vhost == "" {
		return "/api/definitions"
	}
	return "/api/definitions/" + url.PathEscape(vhost)
}

func exportDefinitions() *cobra.Command {
	var vhost string
	cmd := verb("export [FILE]", "Write the definitions to a file, or print them", cobra.MaximumNArgs(1), func(c *client, args []string) error {
		text, err := c.do(http.MethodGet, definitionsPath(vhost), nil)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			_, err = c.out.Write(text)
			return err
		}
		return os.WriteFile(args[0], text, 0o600) // there are hashes of passwords in it
	})
	cmd.Flags().StringVar(&vhost, "vhost", "", "only of this vhost")
	return cmd
}

func importDefinitions() *cobra.Command {
	var vhost string
	var skip, dry bool
	cmd := verb("import FILE", "Have the cluster become what a file says, on top of what it has; a file with any fault changes nothing", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			text, err := os.ReadFile(args[0])
			if err != nil {
				return err
			}
			path := fmt.Sprintf("%s?skip-refused=%v&dry-run=%v", definitionsPath(vhost), skip, dry)
			c.timeout = importTimeout
			text, err = c.do(http.MethodPost, path, text)
			if err != nil && !skip && strings.HasPrefix(err.Error(), "400 ") {
				return fmt.Errorf("%s: %w\n(--skip-refused imports the rest of a file that can be read)", args[0], err)
			}
			if err != nil || len(text) == 0 {
				return err
			}
			if c.json {
				_, err = c.out.Write(text)
				return err
			}
			if dry {
				return c.showPreview(text)
			}
			var done api.Imported
			if err := json.Unmarshal(text, &done); err != nil {
				return fmt.Errorf("answer from %s is not understood: %w", c.url, err)
			}
			fmt.Fprintf(c.out, "imported without\n%s\n", strings.Join(done.LeftOut, "\n"))
			return nil
		})
	cmd.Flags().BoolVar(&skip, "skip-refused", false, "leave out what is refused, name it, and import the rest")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "import nothing, show what would be made and changed")
	cmd.Flags().StringVar(&vhost, "vhost", "", "into this vhost: a file of one vhost's definitions")
	return cmd
}

func (c *client) showPreview(text []byte) error {
	var p api.ImportPreview
	if err := json.Unmarshal(text, &p); err != nil {
		return fmt.Errorf("answer from %s is not understood: %w", c.url, err)
	}
	var rows [][]any
	for what, list := range map[string][]api.Defined{"make": p.Made, "change": p.Changed} {
		for _, x := range list {
			rows = append(rows, []any{what, x.Kind, orDash(x.Vhost), x.Name})
		}
	}
	slices.SortStableFunc(rows, func(a, b []any) int { return strings.Compare(b[0].(string), a[0].(string)) })
	if len(rows) > 0 {
		if err := table(c.out, []string{"WOULD", "KIND", "VHOST", "NAME"}, rows); err != nil {
			return err
		}
	}
	fmt.Fprintf(c.out, "%d to make, %d to change, %d are there as they should be\n", len(p.Made), len(p.Changed), p.Left)
	if len(p.LeftOut) > 0 {
		fmt.Fprintf(c.out, "left out:\n%s\n", strings.Join(p.LeftOut, "\n"))
	}
	return nil
}
