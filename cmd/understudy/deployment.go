package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/deployment"
)

func deploymentCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "write DIRECTORY",
		Short: "Write the settings, certificates and secrets of a protected deployment",
		Long: `Write the files of any number of sites with TLS, synchronous replication, automatic failover and backups:
a directory for each host, and the files of the sidecars, the command line and Prometheus. The command
contacts no host.

The flags create or change DIRECTORY/deployment.yaml, which has no secrets. Edit that file, and run the
command again without flags. It shows what changes on each host, renews the certificates, and keeps the
secrets. The directory has the CA's key, the first password, and backup.key, without which no backup can
be restored. Keep it private, and keep a copy away from the sites.`,
		Example: `  understudy deployment write mq --site east=10.0.0.1,10.0.0.2,10.0.0.3 --site west=10.0.1.1,10.0.1.2,10.0.1.3 \
      --witness etcd://10.0.2.1:2379/mq --backup-to s3://backups/mq --s3-credentials-file s3-keys
  understudy deployment write mq --dry-run  # after a change of mq/deployment.yaml`,
		Args: arguments(cobra.ExactArgs(1)),
	}
	var d deployment.Description
	f := cmd.Flags()
	f.StringArrayVar(&d.Sites, "site", nil, "a site as NAME=HOST,HOST,HOST; repeat it for each further site, which starts as a standby")
	f.BoolVar(&d.Kubernetes, "kubernetes", false, "write values for the chart; each --site is then NAME=DOMAIN")
	f.StringVar(&d.Namespace, "namespace", "default",
		"with --kubernetes: the namespace of the releases, for their Service's name in the certificate")
	f.StringSliceVar(&d.Sidecars, "sidecar", nil, "hosts of applications, whose sidecars then serve metrics to Prometheus without TLS")
	f.StringVar(&d.Witness, "witness", "", "store at a third location, as in the setting witness, or none for manual failover")
	f.StringVar(&d.WitnessCA, "witness-ca", "", "CA that verifies the witness (PEM; default: the system's CAs)")
	f.StringVar(&d.WitnessToken, "witness-token-file", "", "file with the witness's credentials, as in the setting witness-token-file")
	f.StringVar(&d.BackupTo, "backup-to", "", "s3://BUCKET/PATH, a directory that all nodes share, or none")
	f.StringVar(&d.Store.Endpoint, "s3-endpoint", "", "URL of an S3 store other than Amazon's")
	f.StringVar(&d.Store.Region, "s3-region", "", "region of the S3 bucket")
	f.StringVar(&d.Store.CA, "s3-ca", "", "CA that verifies the S3 store (PEM; default: the system's CAs)")
	f.StringVar(&d.Store.Credentials, "s3-credentials-file", "", "file with ACCESS_KEY:SECRET_KEY for the S3 store")
	asJSON := f.Bool("json", false, "print the result as JSON")
	dryRun := f.Bool("dry-run", false, "show the changes, and write nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !f.Changed("namespace") {
			d.Namespace = ""
		}
		plan, err := deployment.Prepare(args[0], d, time.Now())
		if err != nil {
			return err
		}
		out := cmd.OutOrStdout()
		if !*asJSON && (plan.Renewed || *dryRun) {
			printChanges(out, plan.Changes)
		}
		if !*dryRun {
			err = plan.Write()
		}
		switch {
		case err != nil:
			return err
		case *asJSON:
			return json.NewEncoder(out).Encode(plan.Result)
		case *dryRun:
			return nil
		}
		return printDeployment(out, plan.Result)
	}
	return group("deployment", "Write the files of a protected deployment from its host names", cmd)
}

func printChanges(out io.Writer, changes []deployment.Change) {
	fmt.Fprintln(out, "changes since the last write:")
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, c := range changes {
		fmt.Fprintf(table, "  %s\t%s\t%s\n", c.Target, c.Action, strings.Join(c.Names, ", "))
	}
	_ = table.Flush() // the next write reports a closed output
}

// nextSteps says how to carry out changes, in order.
var nextSteps = []struct {
	needed func(deployment.Change) bool
	text   string
}{
	{takes(deployment.Stop), "if a site that is marked stop is the primary, run at a site that stays: understudy standby switchover"},
	{replacesWitness, "for the new witness, run: understudy failover disable"},
	{takes(deployment.Reload), "run at each site: understudy settings reload"},
	// A removed host may be dead. Until it is replaced, the restart of another node would cost its site the quorum.
	{takes(deployment.Join), "start what is marked join, as in docs/declared.md, and wait until it is ready"},
	{takes(deployment.Remove), "retire the nodes that are marked remove, as in docs/operate.md"},
	{takes(deployment.Restart), "restart what is marked so, and the nodes one at a time, as in docs/operate.md"},
	{takes(deployment.Start), "start what is marked start, as in docs/declared.md"},
	{replacesWitness, "if automatic failover stays off, run the command that this names: understudy problems"},
	{takes(deployment.Stop), "stop the nodes that are marked stop permanently, and run any command that this names: understudy problems"},
	{replacesMonitoringPassword, "give the user prometheus the new password in the directory prometheus, as in docs/declared.md"},
	{removesHost, "rotate the secrets and the password of admin, which the removed hosts have, as in docs/declared.md"},
	{removesHost, "if all nodes are empty, they wait until you list the removed hosts in lost"},
}

func takes(action string) func(deployment.Change) bool {
	return func(c deployment.Change) bool { return c.Action == action }
}

func removesHost(c deployment.Change) bool {
	return c.Action == deployment.Remove || c.Action == deployment.Stop
}

func replacesWitness(c deployment.Change) bool { return slices.Contains(c.Names, "witness") }

func replacesMonitoringPassword(c deployment.Change) bool {
	return slices.Contains(c.Names, deployment.MonitoringPassword)
}

func printDeployment(out io.Writer, r deployment.Result) error {
	next := []string{"install them, as in docs/declared.md, or docs/install.md for Kubernetes"}
	if !r.Renewed {
		next[0] += ". Keep a copy of backup.key: no backup can be restored without it"
	}
	for _, step := range nextSteps {
		if r.Renewed && slices.ContainsFunc(r.Changes, step.needed) {
			next = append(next, step.text)
		}
	}
	for _, secret := range slices.Sorted(maps.Keys(r.Rotating)) {
		next = append(next, deployment.AfterStep(secret, r.Rotating[secret]))
	}
	_, err := fmt.Fprintf(out, "wrote %s, with %s\nthe certificates expire on %s\nnext: %s\n",
		console.Cell(r.Directory), strings.Join(r.Targets, ", "), r.Expires.Format(time.DateOnly), strings.Join(next, "\nthen: "))
	return err
}
