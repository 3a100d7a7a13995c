package main

import (
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// s3Flags are the flags that say how to reach an S3 store.
type s3Flags struct{ endpoint, region, caFile, credentialsFile string }

func (s *s3Flags) declare(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.endpoint, "s3-endpoint", "", "URL of an S3 store other than Amazon's")
	f.StringVar(&s.region, "s3-region", "", "region of the S3 bucket")
	f.StringVar(&s.caFile, "s3-ca", "", "CA that verifies the S3 store (PEM; default: the system's CAs)")
	f.StringVar(&s.credentialsFile, "s3-credentials-file", "", "file with ACCESS_KEY:SECRET_KEY")
}

// read returns the flags' values, with the contents of the files that they name.
func (s *s3Flags) read() (api.BackupStore, error) {
	return backup.StoreFiles{Endpoint: s.endpoint, Region: s.region, CA: s.caFile, Credentials: s.credentialsFile}.Read()
}

// encryptionFlags are the flags that say how a backup is encrypted.
type encryptionFlags struct {
	recipients  []string
	unencrypted bool
}

func (e *encryptionFlags) declare(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&e.recipients, "encrypt-to", nil, "encrypt to these age public keys (age1...), or to those in these files")
	cmd.Flags().BoolVar(&e.unencrypted, "unencrypted", false, "allow an unencrypted backup of a cluster that encrypts its files")
}

func (e *encryptionFlags) read(cmd *cobra.Command) (r backup.Recipients, err error) {
	if cmd.Flags().Changed("encrypt-to") && len(e.recipients) == 0 {
		return r, console.Usagef("--encrypt-to is empty: name an age public key, or leave the flag out for an unencrypted backup")
	}
	if r, err = backup.ParseRecipients(e.recipients); err != nil {
		return r, console.Usagef("--encrypt-to: %w", err)
	}
	return r, nil
}
