package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/atrest"
)

func encryptionCommand() *cobra.Command {
	return group("encryption", "Manage encryption at rest", generateKeyCommand(),
		verb("status", "Show each node's encrypted and unencrypted bytes on disk, and the keys that it needs", cobra.NoArgs,
			encryptionStatus),
		rewriteCommand(), decryptCommand())
}

// keyFlags adds the settings for master keys to a command that opens a data directory.
func keyFlags(cmd *cobra.Command, keys *keyring.Source) {
	cmd.Flags().StringVar(&keys.File, "encryption-key-file", "", "file with the node's encryption keys")
	cmd.Flags().StringVar(&keys.Command, "encryption-key-command", "", "command that prints the node's encryption keys")
}

// keyArguments returns the encryption flag for a suggested command line, with a placeholder instead
// of the key file or key command.
func keyArguments(keys keyring.Source) string {
	switch {
	case keys.Command != "":
		return " --encryption-key-command COMMAND"
	case keys.File != "":
		return " --encryption-key-file FILE"
	}
	return ""
}

func generateKeyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "generate-key", Short: "Print a new key for --encryption-key-file", Args: arguments(cobra.NoArgs),
		Long: `Print a random 256-bit key as a line of a key file, with its ID as a comment. Keep the file outside the
data directory, readable only by the node's user, and keep a copy: without it the data is lost.`,
	}
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		k := atrest.NewKey()
		return printResult(cmd.OutOrStdout(), *asJSON, map[string]string{"id": k.ID.String(), "key": keyring.Encode(k)},
			"%s # id %s", keyring.Encode(k), k.ID)
	}
	return cmd
}

func encryptionStatus(c *client, _ []string) error {
	var e api.Encryption
	if printed, err := c.get("/api/encryption", &e); err != nil || printed {
		return err
	}
	return printEncryption(c.out, e)
}

func printEncryption(out io.Writer, e api.Encryption) error {
	var nodes, keys [][]any
	var notes []string
	for _, n := range e.Nodes {
		row := []any{n.Node, n.State, console.Bytes(n.EncryptedBytes), console.Bytes(n.PlainBytes), console.Bytes(n.PendingBytes)}
		if n.Error != "" {
			row = append(row[:2], "?", "?", "?")
		}
		nodes = append(nodes, row)
		for _, k := range n.Keys {
			use := "can be removed"
			if k.ID == n.Key {
				use = "current"
			} else if k.Needed {
				use = "needed"
			}
			keys = append(keys, []any{n.Node, k.ID, console.Bytes(k.Bytes), use})
		}
		for _, note := range []string{n.Error, n.KeyError, n.RewriteError} {
			if note != "" {
				notes = append(notes, n.Node+": "+note)
			}
		}
		if n.Rewriting {
			notes = append(notes, fmt.Sprintf("%s: a rewrite is running, and has copied %s", n.Node, console.Bytes(n.RewrittenBytes)))
		}
		if n.State == api.EncryptionUnknown {
			notes = append(notes, n.Node+" may still need any of its keys")
		}
	}
	err := table(out, []string{"NODE", "ENCRYPTION", "ENCRYPTED", "PLAIN", "TO REWRITE"}, nodes)
	if len(keys) > 0 {
		fmt.Fprintln(out)
		err = errors.Join(err, table(out, []string{"NODE", "KEY", "WRITTEN UNDER IT", "USE"}, keys))
	}
	if len(notes) > 0 {
		fmt.Fprintln(out)
	}
	for _, note := range slices.Compact(notes) {
		fmt.Fprintln(out, console.Cell(note))
	}
	return err
}

func rewriteCommand() *cobra.Command {
	var detach bool
	cmd := verb("rewrite", "Rewrite data files that do not use the current encryption key, while the nodes run", cobra.NoArgs,
		func(c *client, _ []string) error {
			var e api.Encryption
			text, err := c.Do(http.MethodPost, "/api/encryption/rewrite", nil)
			if err == nil {
				err = json.Unmarshal(text, &e)
			}
			if err == nil && !detach {
				e, err = c.AwaitRewrite()
			}
			if err != nil {
				return err
			}
			if c.json {
				err = json.NewEncoder(c.out).Encode(e)
			} else {
				err = printEncryption(c.out, e)
			}
			return errors.Join(err, unfinished(e, detach))
		})
	cmd.Long = `Make every node of this cluster rewrite the files that do not have its current key, and wait for that.
If the first line of a node's keys is "none", its files are decrypted. Clients are served meanwhile. A
node needs free space for its largest file. Interrupting this command does not stop the nodes; after a
node's restart, run it again. The exit code is 1 unless every member has finished.`
	cmd.Flags().BoolVar(&detach, "detach", false, "start the rewrite without waiting for it to finish")
	return cmd
}

// unfinished returns an error unless every node has finished re-encrypting its files. If detach is
// set, it is enough that each has started.
func unfinished(e api.Encryption, detach bool) error {
	var failed, keyless []string
	encrypting := false
	for _, n := range e.Nodes {
		encrypting = encrypting || n.State == api.EncryptionOn
		if n.Error != "" || (!detach && (n.RewriteError != "" || n.PendingBytes > 0)) {
			failed = append(failed, n.Node)
		} else if len(n.Keys) == 0 {
			keyless = append(keyless, n.Node)
		}
	}
	switch {
	case len(failed) > 0:
		return fmt.Errorf("the rewrite is incomplete on %s: fix the cause, and run it again", strings.Join(failed, ", "))
	case len(keyless) == len(e.Nodes), len(keyless) > 0 && encrypting:
		return fmt.Errorf("nothing was encrypted on %s, for lack of a key: restart with --encryption-key-file or --encryption-key-command", strings.Join(keyless, ", "))
	}
	return nil
}

func decryptCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decrypt FILE",
		Short: "Print an encrypted file of a data directory, such as the audit log",
		Args:  arguments(cobra.ExactArgs(1)),
		Long:  "Print a file of a data directory in plain text, such as lost-tail-ID.jsonl or audit.jsonl. The node may be running.",
	}
	var keys keyring.Source
	keyFlags(cmd, &keys)
	data := cmd.Flags().String("data", "", "data directory in which the file was written (default: the file's directory)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *data == "" {
			*data = filepath.Dir(args[0])
		}
		f, err := datadir.OpenFile(*data, keys, args[0])
		if err != nil {
			return err
		}
		_, err = io.Copy(forBodies(cmd.OutOrStdout()), f)
		return errors.Join(err, f.Close())
	}
	return cmd
}
