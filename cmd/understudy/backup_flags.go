package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/textfile"
	"github.com/understudy-mq/understudy/internal/tokenfile"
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
	store := api.BackupStore{Endpoint: s.endpoint, Region: s.region}
	if s.caFile != "" {
		pem, err := textfile.ReadPEM(s.caFile)
		if err != nil {
			return store, fmt.Errorf("--s3-ca: %w", err)
		}
		store.CA = string(pem)
	}
	if s.credentialsFile == "" {
		return store, nil
	}
	text, err := os.ReadFile(s.credentialsFile)
	if err != nil { // the path is left out, because the keys themselves may have been given
		return store, fmt.Errorf("--s3-credentials-file: %w", errors.Unwrap(err))
	}
	if lines := tokenfile.Parse(text); len(lines) == 1 {
		store.AccessKey, store.SecretKey, _ = strings.Cut(lines[0], ":")
	}
	if store.AccessKey == "" || store.SecretKey == "" {
		return store, errors.New("--s3-credentials-file must hold one line of the form ACCESS_KEY:SECRET_KEY")
	}
	return store, nil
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
