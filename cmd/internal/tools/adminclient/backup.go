package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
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
	if response.StatusCode == http.StatusOK {
		return receive(io.TeeReader(response.Body, activity.Writer(ctx, "downloading")))
	}
	return c.refusedDownload(path, response)
}

func (c *Client) refusedDownload(path string, response *http.Response) error {
	reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<20)) // without a reason, the status is shown
	err := c.refused(path, response, reason)
	if response.StatusCode == http.StatusNotFound {
		return api.NotFound{Err: err}
	}
	return err
}

const backupFilesPath = "/api/backup/files"

// BackupFiles lists the files of the cluster's automatic backups.
func (c *Client) BackupFiles(ctx context.Context) (files []api.BackupFile, err error) {
	// A small request comes first, for Ask's explanations of a wrong address, certificate or login.
	if _, err := c.Ask(ctx, http.MethodGet, "/api/whoami", nil); err != nil {
		return nil, err
	}
	in, err := c.download(ctx, backupFilesPath)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	err = json.NewDecoder(in).Decode(&files)
	return files, err
}

// OpenBackupFile opens a file that BackupFiles has listed.
func (c *Client) OpenBackupFile(ctx context.Context, name string) (io.ReadCloser, error) {
	id, file, _ := strings.Cut(name, "/")
	return c.download(ctx, backupFilesPath+"/"+url.PathEscape(id)+"/"+url.PathEscape(file))
}

// download returns the body of a response, which may be too large or too slow for Ask.
func (c *Client) download(ctx context.Context, path string) (_ io.ReadCloser, err error) {
	ctx, cancel := activity.WithStallTimeout(ctx, downloadStall)
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	r, err := c.request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	response, err := c.web.Do(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		return nil, c.refusedDownload(path, response)
	}
	return &watchedBody{io.TeeReader(response.Body, activity.Writer(ctx, "downloading")), response.Body, cancel}, nil
}

// watchedBody is a response's body, whose reads delay a stall timeout.
type watchedBody struct {
	io.Reader
	body   io.Closer
	cancel func()
}

func (b *watchedBody) Close() error {
	defer b.cancel()
	return b.body.Close()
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
