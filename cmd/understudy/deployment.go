package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/deployment"
)

func deploymentCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "write DIRECTORY",
		Short: "Write the settings, certificates and secrets of a protected deployment",
		Long: `Write the files of one or two sites with TLS, synchronous replication, automatic failover and backups:
a directory for each host, and the files of the sidecars, the command line and Prometheus. The command
contacts no host.

Run it again with the whole description to add a host or to renew the certificates. It keeps the secrets.
The directory has the CA's key and the first password: keep it private, and keep a copy.`,
		Example: `  understudy deployment write mq --site east=10.0.0.1,10.0.0.2,10.0.0.3 --site west=10.0.1.1,10.0.1.2,10.0.1.3 \
      --witness etcd://10.0.2.1:2379/mq --backup-to s3://backups/mq --s3-credentials-file s3-keys`,
		Args: arguments(cobra.ExactArgs(1)),
	}
	var d deployment.Description
	f := cmd.Flags()
	f.StringArrayVar(&d.Sites, "site", nil, "a site as NAME=HOST,HOST,HOST; repeat it for the second site, which starts as the standby")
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
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		result, err := deployment.Write(args[0], d, time.Now())
		switch {
		case err != nil:
			return err
		case *asJSON:
			return json.NewEncoder(cmd.OutOrStdout()).Encode(result)
		}
		return printDeployment(cmd.OutOrStdout(), result)
	}
	return group("deployment", "Write the files of a protected deployment from its host names", cmd)
}

func printDeployment(out io.Writer, r deployment.Result) error {
	next := "install them, as in docs/declared.md, or docs/install.md for Kubernetes"
	if r.Renewed {
		next = "install them again. The secrets are unchanged, and new certificates need no restart"
	}
	_, err := fmt.Fprintf(out, "wrote %s, with %s\nthe certificates expire on %s\nnext: %s\n",
		console.Cell(r.Directory), strings.Join(r.Targets, ", "), r.Expires.Format(time.DateOnly), next)
	return err
}
