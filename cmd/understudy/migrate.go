package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/management"
	"github.com/understudy-mq/understudy/cmd/internal/migrate"
)

// migrateCommand returns the subcommands for a migration from RabbitMQ.
func migrateCommand() *cobra.Command {
	return group("migrate", "Migrate from a running RabbitMQ", checkMigration(), followCommand())
}

func checkMigration() *cobra.Command {
	c := &client{hint: "is RabbitMQ's management plugin enabled there?"}
	cmd := &cobra.Command{
		Use:   "check http://HOST:15672",
		Short: "Check a running RabbitMQ for migration blockers and differences; read-only, and exits with 1 if there are blockers",
		Args:  arguments(cobra.ExactArgs(1)),
	}
	cmd.Example = "  understudy migrate check http://rabbit.example:15672 --user admin:PASSWORD"
	c.credentials(cmd)
	cmd.Flags().BoolVar(&c.json, "json", false, "print the findings as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		u, err := url.Parse(args[0])
		if err != nil || u.Host == "" {
			return usageError{fmt.Errorf("%q is not the URL of RabbitMQ's management plugin, such as http://rabbit.example:15672", args[0])}
		}
		if u.User != nil {
			password, _ := u.User.Password()
			c.user, u.User = u.User.Username()+":"+password, nil
		}
		c.url, c.timeout, c.out = u.String(), importTimeout, cmd.OutOrStdout()
		c.status, c.activity = reporterFor(cmd), "querying RabbitMQ"
		r, err := migrate.Check(func(path string) ([]byte, error) { return c.do(http.MethodGet, path, nil) }, management.DefinitionRules())
		if err != nil {
			return err
		}
		if c.json {
			e := json.NewEncoder(c.out)
			e.SetEscapeHTML(false)
			err = e.Encode(r)
		} else {
			err = printReport(c.out, c.url, r)
		}
		if n := len(r.InTheWay); err == nil && n > 0 {
			err = fmt.Errorf("found %s: apply the remedies, and run the check again", counted(n, "blocker"))
		}
		return err
	}
	return cmd
}

func printReport(out io.Writer, from string, r *migrate.Report) error {
	fmt.Fprintf(out, "RabbitMQ %s at %s: %s, %s, %s; moving them takes about %v\n", cell(r.Version), from,
		counted(r.Queues, "queue"), counted(int(r.Messages), "message"), inBytes(int64(r.Bytes)), r.Duration())
	findings := func(titles []string, list []migrate.Finding) error {
		if len(list) == 0 {
			return nil
		}
		rows := make([][]any, len(list))
		for i, f := range list {
			rows[i] = []any{f.What, f.Remedy}
		}
		fmt.Fprintln(out)
		return table(out, titles, rows)
	}
	err := errors.Join(findings([]string{"BLOCKER", "REMEDY"}, r.InTheWay), findings([]string{"DIFFERENT", "HERE"}, r.Differs))
	if len(r.Clients) == 0 {
		return err
	}
	var rows [][]any
	for _, x := range r.Clients {
		tested := x.Tested
		if tested == "" {
			tested = "not tested"
		}
		rows = append(rows, []any{x.Library, x.Version, x.Connections, tested})
	}
	fmt.Fprintln(out)
	return errors.Join(err, table(out, []string{"CLIENT", "VERSION", "CONNECTIONS", "TESTED HERE"}, rows))
}
