package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/session/auth"
)

// sampleFlags are the flags with which migrate check tries logins.
type sampleFlags struct{ tokenFile, user, passwordFile, rulesFile string }

func (f *sampleFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.tokenFile, "try-token", "", "file with an access token to try with the translated rules; - is standard input")
	cmd.Flags().StringVar(&f.user, "try-login", "", "LDAP user whose login to test with the translated rules")
	cmd.Flags().StringVar(&f.passwordFile, "try-password-file", "-", "file with the password of --try-login; - is standard input")
	cmd.Flags().StringVar(&f.rulesFile, "try-rules", "", "edited output of --write-logins, to test with --try-login or --try-token")
}

// read returns the sample token and password that the flags name. conf is the value of
// --rabbitmq-conf.
func (f *sampleFlags) read(stdin io.Reader, conf string) (samples []identity.Secret, err error) {
	switch none := f.tokenFile == "" && f.user == ""; {
	case f.user == "" && f.passwordFile != "-":
		return nil, console.Usagef("--try-password-file requires --try-login")
	case none && f.rulesFile != "":
		return nil, console.Usagef("--try-rules requires --try-token or --try-login")
	case !none && conf == "":
		return nil, console.Usagef("--try-token and --try-login require --rabbitmq-conf")
	case auth.Loggable(f.user) != f.user:
		return nil, console.Usagef("--try-login takes a user name: give a token with --try-token")
	case f.user != "" && f.tokenFile == "-" && f.passwordFile == "-":
		return nil, console.Usagef("standard input can hold only one secret: give --try-token or --try-password-file a file")
	}
	if f.tokenFile != "" {
		token, err := readSample(stdin, f.tokenFile, true)
		if err != nil {
			return nil, fmt.Errorf("--try-token: %w", err)
		}
		samples = append(samples, identity.Secret{Password: token, Bearer: true})
	}
	if f.user != "" {
		password, err := readSample(stdin, f.passwordFile, false)
		if err != nil {
			return nil, fmt.Errorf("--try-password-file: %w", err)
		}
		samples = append(samples, identity.Secret{User: f.user, Password: password})
	}
	return samples, nil
}

// readSample returns the secret in a file or on standard input. Its errors do not quote the path,
// which may be the secret itself by mistake.
func readSample(from io.Reader, path string, isToken bool) (string, error) {
	if path != "-" {
		file, err := os.Open(path)
		if failure := (*fs.PathError)(nil); errors.As(err, &failure) {
			return "", fmt.Errorf("%w: give the name of a file with the secret, or - for standard input", failure.Err)
		}
		defer file.Close() //nolint:errcheck // the file was only read
		from = file
	}
	raw, err := readAuthInput(from)
	if err != nil {
		return "", err
	}
	secret := secretOf(raw, isToken)
	if secret == "" {
		return "", errors.New("the input is empty: it must hold the secret")
	}
	return secret, nil
}

// logins returns the login configuration against which migrate check tries the operator's sample
// token and password. translated, the settings from rabbitmq.conf, is nil if neither was given.
func (f *sampleFlags) logins(translated *rabbitconf.Translation) (migrate.Logins, error) {
	if translated == nil {
		return migrate.Logins{}, nil
	}
	logins := migrate.Logins{Parameters: translated.Secrets(), Directory: translated.Directory()}
	if f.rulesFile == "" {
		return logins, nil
	}
	text, err := config.ReadFile(f.rulesFile)
	if err != nil {
		return logins, fmt.Errorf("--try-rules: %w", err)
	}
	edited, err := definitions.Read("", definitions.Source{Text: []byte(text)})
	if err != nil {
		return logins, fmt.Errorf("--try-rules: %w", err)
	}
	clear(logins.Parameters)
	for _, p := range edited.GlobalParameters {
		logins.Parameters[p.Name] = string(p.Value)
	}
	return logins, nil
}

func printTrials(out io.Writer, trials []migrate.Trial) error {
	for _, trial := range trials {
		fmt.Fprintf(out, "\nTrying %s:\n", console.Cell(trial.Sample))
		if err := printExplanation(out, &trial.Explanation); err != nil {
			return err
		}
	}
	return nil
}
