package adminclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
)

// downloadStall is how long a node may send no data of a backup. While it measures the snapshots, it
// sends notes of its progress.
const downloadStall = 30 * time.Minute

// DownloadBackup has the node take a backup, and passes the archive to receive as it arrives.
func (c *Client) DownloadBackup(ctx context.Context, e api.BackupEncryption, receive func(io.Reader) error) error {
	// A small request comes first, for Ask's explanations of a wrong address, certificate or login.
	if _, err := c.Ask(ctx, http.MethodGet, "/api/whoami", nil); err != nil {
		return err
	}
	ctx, cancel := activity.WithStallTimeout(ctx, downloadStall)
	defer cancel()
	const path = "/api/backup/download"
	r, err := c.request(ctx, http.MethodPost, path+"?progress=true", e)
	if err != nil {
		return err
	}
	stop := c.Status.Start(func() string { return "waiting for the snapshots" })
	response, err := c.web.Do(r)
	stop()
	if err != nil {
		return fmt.Errorf("no backup was taken: %w", err)
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return receive(io.TeeReader(response.Body, activity.Writer(ctx, "downloading")))
	case http.StatusNotFound:
		return errors.New("this version of the node cannot send a backup: upgrade it, or use --source")
	}
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<20)) // without a reason, the status is shown
	return c.refused(path, response, reason)
}

// AwaitBackup returns once the cluster's current automatic backup is verified, or has failed.
func (c *Client) AwaitBackup() (status api.BackupStatus, err error) {
	err = c.Await(func() (string, error) {
		status = api.BackupStatus{}
		switch err := c.Fetch("/api/backup", &status); {
		case err != nil, status.State != api.BackupStarting:
			return "", err
		case status.Progress != "":
			return status.Progress, nil
		case status.Backup == "":
			return "taking the first backup", nil
		}
		return "verifying backup " + status.Backup, nil
	})
	return status, err
}
