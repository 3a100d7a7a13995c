package main

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func backupSetCommand() *cobra.Command {
	var (
		cmd                *cobra.Command
		store              s3Flags
		encryption         encryptionFlags
		every, verifyEvery string
		noWait             bool
	)
	plan := api.DefaultBackupPlan()
	cmd = verb("set --to PLACE", "Make the cluster back itself up", cobra.NoArgs, func(c *client, _ []string) (err error) {
		if plan.To == "" {
			return console.Usagef("--to must name s3://BUCKET/PATH, or a directory that all nodes share")
		}
		if plan.EverySeconds, err = backupInterval("--every", every); err != nil {
			return err
		}
		if plan.VerifyEverySeconds, err = backupInterval("--verify-every", verifyEvery); err != nil {
			return err
		}
		if plan.S3, err = store.read(); err != nil {
			return console.Usage(err)
		}
		recipients, err := encryption.read(cmd)
		if err != nil {
			return err
		}
		request := map[string]any{
			"to": plan.To, "s3": plan.S3, "encrypt_to": recipients.PublicKeys(), "unencrypted": encryption.unencrypted,
		}
		ifGiven := func(flag, field string, value any) {
			if cmd.Flags().Changed(flag) {
				request[field] = value
			}
		}
		ifGiven("keep", "keep", plan.Keep)
		ifGiven("every", "every_seconds", plan.EverySeconds)
		ifGiven("verify-every", "verify_every_seconds", plan.VerifyEverySeconds)
		ifGiven("point-in-time", "point_in_time", plan.PointInTime)
		return setBackup(c, plan.To, request, noWait)
	})
	cmd.Long = `Make the cluster back itself up, continuously by default. Every node first tests the destination, and
nothing changes if one cannot use it. The command then waits until the first backup is verified; the
cluster continues if you interrupt it. A later call keeps the schedule, retention and encryption unless its
flags change them.

The cluster stores the keys of --s3-credentials-file, and never shows them. Without that flag, each node
uses the AWS variables, profile or role of its own host, not those of this command.`
	cmd.Example = `  understudy backup set --to s3://backups/mq --s3-endpoint https://minio.example.com:9000 --s3-credentials-file s3.keys
  understudy backup set --to /mnt/backups/mq --every 6h --keep 28 --point-in-time=false`
	f := cmd.Flags()
	f.StringVar(&plan.To, "to", "", "s3://BUCKET/PATH, or a directory that all nodes share")
	f.IntVar(&plan.Keep, "keep", plan.Keep, "number of intervals of --every for which backups are kept; 0 keeps all")
	f.StringVar(&every, "every", "1d", "interval at which a new backup begins, with a snapshot")
	f.StringVar(&verifyEvery, "verify-every", "1d", "interval at which all backups are read and verified")
	f.BoolVar(&plan.PointInTime, "point-in-time", plan.PointInTime, "also store every change between the snapshots")
	f.BoolVar(&noWait, "no-wait", false, "do not wait for the first backup")
	store.declare(cmd)
	encryption.declare(cmd)
	return cmd
}

func backupInterval(flag, text string) (seconds int64, err error) {
	interval, ok := units.Duration(text)
	if !ok {
		return 0, console.Usagef("%s: expected a duration such as 6h or 7d", flag)
	}
	return int64(interval.Seconds()), nil
}

func setBackup(c *client, to string, request any, noWait bool) error {
	response, err := c.Do(http.MethodPut, "/api/backup", request)
	if err != nil {
		return err
	}
	var accepted api.BackupAccepted
	if err := c.Decode(response, &accepted); err != nil {
		return err
	}
	warn(c.Progress, accepted.Warnings)
	if noWait {
		return showBackup(c, nil)
	}
	status, err := c.AwaitBackup()
	if err != nil {
		return fmt.Errorf("the destination is set, and understudy backup show has the progress: %w", err)
	}
	if status.State != api.BackupRunning {
		return fmt.Errorf("the destination is set, but no backup is verified: %s; see understudy backup show",
			cmp.Or(status.Error, status.VerifyError, strings.Join(status.Damaged, "; "), "the state is "+status.State))
	}
	warn(c.Progress, status.Damaged)
	return c.result(status, "Backup %s is in %s and verified. The cluster continues by itself.", status.Backup, to)
}

func backupShowCommand() *cobra.Command {
	return verb("show", "Show the settings and the state of the automatic backups", cobra.NoArgs, showBackup)
}

func showBackup(c *client, _ []string) error {
	var s api.BackupStatus
	if printed, err := c.get("/api/backup", &s); printed || err != nil {
		return err
	}
	p := s.Plan
	if p == nil {
		return c.result(s, "Automatic backups are off. Set backup-to, or run: understudy backup set --to PLACE")
	}
	line := func(shown bool, name string, value any) {
		if shown {
			fmt.Fprintf(c.out, "%-16s%s\n", name, console.Cell(fmt.Sprint(value)))
		}
	}
	schedule := fmt.Sprint("a snapshot every ", time.Duration(p.EverySeconds)*time.Second)
	if p.PointInTime {
		schedule += ", and every change"
	}
	line(true, "State", s.State)
	line(s.State == api.BackupPaused, "Reason", api.HeldReason)
	line(s.Progress != "", "Progress", s.Progress)
	line(s.Node != "", "Node", s.Node)
	line(true, "Destination", p.To)
	line(p.S3.Endpoint != "", "Endpoint", p.S3.Endpoint)
	line(true, "Schedule", schedule)
	line(p.Keep > 0, "Retention", console.Counted(p.Keep, "backup"))
	line(true, "Encrypted to", cmp.Or(strings.Join(p.EncryptTo, ", "), "no key"))
	line(s.Backup != "", "Backup", s.Backup)
	line(!s.Until.IsZero(), "Recovery point", instant(s.Until))
	line(!s.Verified.IsZero(), "Verified", instant(s.Verified))
	line(s.Overdue, "Error", "the backup is overdue")
	line(s.Error != "", "Error", s.Error)
	line(s.VerifyError != "", "Cannot verify", s.VerifyError)
	for _, fault := range s.Damaged {
		line(true, "Damaged", fault)
	}
	return nil
}

func backupDeleteCommand() *cobra.Command {
	return verb("delete", "Turn automatic backups off; the stored backups are kept", cobra.NoArgs, func(c *client, _ []string) error {
		if err := c.Delete("/api/backup"); err != nil {
			return err
		}
		return c.result(api.BackupStatus{State: api.BackupOff}, "Automatic backups are off. The stored backups were not removed.")
	})
}
