package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/migrate"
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
	cmd.Example = "  understudy migrate check http://rabbit.example:15672 --user admin:PASSWORD\n" +
		"  understudy migrate check http://rabbit.example:15672 --rabbitmq-conf rabbitmq.conf --try-token - < token.jwt"
	c.credentials(cmd)
	cmd.Flags().BoolVar(&c.json, "json", false, "print the findings as JSON")
	conf := cmd.Flags().String("rabbitmq-conf", "", "RabbitMQ's settings file, whose OAuth 2 and LDAP settings are then translated; its API does not show them")
	to := cmd.Flags().String("write-logins", "",
		"new file for the translated global parameters, with their secrets, for 'definitions import'")
	var try sampleFlags
	try.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		u, err := url.Parse(args[0])
		if err != nil || u.Host == "" {
			return usageError{fmt.Errorf("%q is not the URL of RabbitMQ's management plugin, such as http://rabbit.example:15672", args[0])}
		}
		if u.User != nil {
			password, _ := u.User.Password()
			c.user = u.User.Username() + ":" + password
			u.User = nil
		}
		c.url, c.timeout, c.out = u.String(), importTimeout, cmd.OutOrStdout()
		c.status = reporterFor(cmd)
		c.activity = "querying RabbitMQ"
		samples, err := try.read(cmd.InOrStdin(), *conf)
		if err != nil {
			return err
		}
		logins, err := translateLogins(cmd.Context(), *conf, *to)
		if err != nil {
			return err
		}
		tried, err := try.logins(logins)
		if err != nil {
			return err
		}
		r, err := migrate.Check(func(path string) ([]byte, error) {
			return c.do(http.MethodGet, path, nil)
		}, management.DefinitionRules(), logins)
		if err == nil && *to != "" {
			err = writeLogins(*to, logins)
		}
		if err != nil {
			return err
		}
		for _, sample := range samples {
			r.Try(cmd.Context(), tried, sample)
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

// translateLogins translates the login settings of a rabbitmq.conf. It returns nil without a file.
func translateLogins(ctx context.Context, conf, to string) (*rabbitconf.Translation, error) {
	if conf == "" && to != "" {
		return nil, usageError{errors.New("--write-logins requires --rabbitmq-conf")}
	} else if conf == "" {
		return nil, nil
	}
	text, err := config.ReadFile(conf)
	if err != nil {
		return nil, fmt.Errorf("--rabbitmq-conf: %w", err)
	}
	ask := func(rules identity.ProviderRules) (string, error) { return identity.AnnouncedIssuer(ctx, rules) }
	return rabbitconf.TranslateAsking(text, ask), nil
}

// writeLogins never replaces a file: its owner may have completed the rules in it.
func writeLogins(path string, logins *rabbitconf.Translation) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("--write-logins: %s exists: remove it, or name another file", path)
	} else if err != nil {
		return fmt.Errorf("--write-logins: %w", err)
	}
	_, err = file.Write(logins.Definitions())
	return errors.Join(err, file.Close())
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
	if r.Logins != nil && len(r.Logins.Parameters) > 0 {
		fmt.Fprint(out, "\n", r.Logins)
	}
	err = errors.Join(err, printTrials(out, r.Trials))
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
