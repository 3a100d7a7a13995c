package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const rabbitMQHint = "is RabbitMQ's management plugin enabled there?"

// migrateCommand returns the subcommands for a migration from RabbitMQ.
func migrateCommand() *cobra.Command {
	return group("migrate", "Migrate from a running RabbitMQ", checkMigration(), importMigration(), tryMigration(), startMigration(),
		migrationStatus(), migrateBridges(), finishMigration(), stopMigration(), followCommand(), returnCommand())
}

func checkMigration() *cobra.Command {
	c := &client{}
	cmd := &cobra.Command{
		Use:   "check http://HOST:15672",
		Short: "Check a running RabbitMQ for migration blockers and differences; read-only, and exits with 1 if there are blockers",
		Args:  arguments(cobra.ExactArgs(1)),
	}
	cmd.Example = "  understudy migrate check http://rabbit.example:15672 --user admin:PASSWORD\n" +
		"  understudy migrate check http://rabbit.example:15672 --rabbitmq-conf rabbitmq.conf --try-token - < token.jwt"
	c.credentials(cmd)
	cmd.Flags().BoolVar(&c.json, "json", false, "print the findings as JSON")
	conf := cmd.Flags().String("rabbitmq-conf", "", "RabbitMQ's rabbitmq.conf or its directory, which is then checked and translated; its API does not show the settings")
	to := cmd.Flags().String("write-logins", "",
		"new file for the translated global parameters, with their secrets, for 'definitions import'")
	var try sampleFlags
	try.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := aimAtRabbitMQ(&c.Client, args[0]); err != nil {
			return err
		}
		c.attach(cmd)
		samples, err := try.read(cmd.InOrStdin(), *conf)
		if err != nil {
			return err
		}
		translated, err := translateConfiguration(cmd.Context(), *conf, *to)
		if err != nil {
			return err
		}
		var logins *rabbitconf.Translation
		if translated != nil {
			logins = translated.Logins
		}
		tried, err := try.logins(logins)
		if err != nil {
			return err
		}
		r, err := migrate.Check(c.Get, management.DefinitionRules(), translated)
		if err == nil && *to != "" {
			err = writeNewFile("--write-logins", *to, logins.Definitions())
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
			err = printReport(c, r)
		}
		return cmp.Or(err, errorOfBlockers(r.InTheWay))
	}
	return cmd
}

// aimAtRabbitMQ directs a client to the URL of RabbitMQ's management API, which may have a login.
func aimAtRabbitMQ(c *adminclient.Client, address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		shown := address[strings.LastIndex(address, "@")+1:]
		return console.Usagef("%q is not the URL of RabbitMQ's management plugin, such as http://rabbit.example:15672", shown)
	}
	if u.User != nil {
		password, _ := u.User.Password()
		c.User = u.User.Username() + ":" + password
		u.User = nil
	}
	c.URL = u.String()
	c.Hint = rabbitMQHint
	c.Timeout = importTimeout
	c.Activity = "querying RabbitMQ"
	return nil
}

func errorOfBlockers(blockers []migrate.Finding) error {
	if len(blockers) == 0 {
		return nil
	}
	return fmt.Errorf("found %s: apply the remedies, and run the check again", console.Counted(len(blockers), "blocker"))
}

// printFindings prints the tables of a check. where is the title for the broker to which the clients move.
func printFindings(c *client, where string, blockers, differences, notCarried, unseen, caveats []migrate.Finding) error {
	row := func(f migrate.Finding) []any { return []any{f.What, f.Remedy} }
	return errors.Join(
		section(c, []string{"BLOCKER", "REMEDY"}, rowsOf(blockers, row)),
		section(c, []string{"DIFFERENT", where}, rowsOf(differences, row)),
		section(c, []string{"NOT CARRIED", "DURING THE MIGRATION"}, rowsOf(notCarried, row)),
		section(c, []string{"NOT CARRIED, AND NOT VISIBLE TO THIS CHECK", "IF YOU HAVE ONE"}, rowsOf(unseen, row)),
		section(c, []string{"CARRIED WITH A CAVEAT", "DURING THE MIGRATION"}, rowsOf(caveats, row)))
}

// translateConfiguration translates RabbitMQ's configuration. It returns nil without a file.
func translateConfiguration(ctx context.Context, conf, to string) (*rabbitkeys.Result, error) {
	if conf == "" && to != "" {
		return nil, console.Usagef("--write-logins requires --rabbitmq-conf")
	} else if conf == "" {
		return nil, nil
	}
	ask := func(rules identity.ProviderRules) (string, error) { return identity.AnnouncedIssuer(ctx, rules) }
	translated, err := config.TranslateRabbitMQ(conf, os.Environ(), ask)
	if err != nil {
		return nil, fmt.Errorf("--rabbitmq-conf: %w", err)
	}
	return translated, nil
}

// writeNewFile writes the file that a flag names. It never replaces a file, because the operator may
// have edited it.
func writeNewFile(flag, path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s: %s exists: remove it, or name another file", flag, path)
	} else if err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Close())
}

func printReport(c *client, r *migrate.Report) error {
	fmt.Fprintf(c.out, "RabbitMQ %s at %s: %s, %s, %s; moving them takes about %v\n", console.Cell(r.Version), c.URL,
		console.Counted(r.Queues, "queue"), console.Counted(int(r.Messages), "message"), console.Bytes(int64(r.Bytes)), r.Duration())
	setting := func(name string) []any { return []any{name, cmp.Or(r.Settings[name], "off")} }
	unseen := func(f migrate.Finding) []any { return []any{f.What, f.Remedy} }
	olderRule := func(name string) []any { return []any{name, r.OlderRules[name]} }
	err := errors.Join(
		printFindings(c, "HERE", r.InTheWay, r.Differs, r.NotCarried, r.Unseen, r.Caveats),
		section(c, []string{"RULE THAT THE IMPORT BRINGS", "VALUE"}, rowsOf(slices.Sorted(maps.Keys(r.OlderRules)), olderRule)),
		section(c, []string{"SWITCH THAT THIS CHECK CANNOT SEE", "IF RABBITMQ HAS IT"}, rowsOf(r.Switches, unseen)),
		section(c, []string{"SETTING", "VALUE"}, rowsOf(slices.Sorted(maps.Keys(r.Settings)), setting)),
		section(c, []string{"NO EFFECT HERE"}, rowsOf(r.Ignored, func(key string) []any { return []any{key} })))
	if r.Logins != nil && len(r.Logins.Parameters) > 0 {
		fmt.Fprint(c.out, "\n", r.Logins)
	}
	err = errors.Join(err, printTrials(c.out, r.Trials))
	var rows [][]any
	for _, x := range r.Clients {
		rows = append(rows, []any{x.Library, x.Version, x.Connections, cmp.Or(x.Tested, "not tested")})
	}
	return errors.Join(err, section(c, []string{"CLIENT", "VERSION", "CONNECTIONS", "TESTED HERE"}, rows))
}
