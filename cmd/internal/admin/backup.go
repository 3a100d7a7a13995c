package admin

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Backups are the backups that the cluster takes itself.
type Backups interface {
	// Status returns the state of the automatic backups, without secrets. Errors: Unavailable.
	Status(ctx context.Context) (api.BackupStatus, error)
	// Plan returns the stored plan, with its secrets, and reports whether it is in force.
	Plan() (api.BackupPlan, bool)
	// Set tests the plan's destination, and stores the plan. Errors: Conflict, Unavailable.
	Set(ctx context.Context, by string, p api.BackupPlan) (api.BackupAccepted, error)
	Delete(ctx context.Context, by string) error
	// GoLive lets a restored cluster act outside itself. Errors: Unavailable.
	GoLive(ctx context.Context, by string) error
	// Download writes a single backup to w as a tar archive. Errors: Conflict, Unavailable.
	Download(ctx context.Context, by string, e api.BackupEncryption, progress bool, w io.Writer) error
	Confirm(r api.BackupReceipt) error
	// Files lists the files of the automatic backups, and CopyFile writes one of them to w. Errors: Conflict, NotFound, Unavailable.
	Files(ctx context.Context) ([]api.BackupFile, error)
	CopyFile(ctx context.Context, by, name string, w io.Writer) error
}

// downloadStall is how long the receiver of a backup may accept no data.
const downloadStall = 10 * time.Minute

func (h *Handler) backupRoutes() router {
	return router{
		{"GET", "/api/backup", h.monitors(h.backupStatus)},
		{"PUT", "/api/backup", h.administrators(h.setBackup)},
		{"DELETE", "/api/backup", h.administrators(h.deleteBackup)},
		{"POST", "/api/backup/download", h.administrators(h.downloadBackup)},
		{"POST", "/api/backup/download/receipt", h.administrators(h.confirmBackup)},
		{"GET", "/api/backup/files", h.administrators(h.backupFiles)},
		{"GET", "/api/backup/files/{backup}/{name}", h.administrators(h.backupFile)},
		{"POST", "/api/go-live", h.administrators(h.goLive)},
	}
}

func (h *Handler) backupStatus(w http.ResponseWriter, r *http.Request) {
	status, err := h.o.Backups.Status(r.Context())
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, status)
}

func (h *Handler) setBackup(w http.ResponseWriter, r *http.Request) {
	// A default in place of a stored value could delete backups, or end their encryption.
	plan, _ := h.o.Backups.Plan()
	if plan.To == "" {
		plan = api.DefaultBackupPlan()
	}
	encryption := plan.BackupEncryption
	plan.To, plan.S3, plan.BackupEncryption = "", api.BackupStore{}, api.BackupEncryption{}
	if !decodeStrictly(w, r, &plan) {
		return
	}
	if plan.EncryptTo == nil && !plan.Unencrypted {
		plan.EncryptTo = encryption.EncryptTo
	}
	accepted, err := h.o.Backups.Set(r.Context(), caller(r).Name, plan)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, accepted)
}

func (h *Handler) deleteBackup(w http.ResponseWriter, r *http.Request) {
	done(w, h.o.Backups.Delete(r.Context(), caller(r).Name))
}

func (h *Handler) goLive(w http.ResponseWriter, r *http.Request) {
	done(w, h.o.Backups.GoLive(r.Context(), caller(r).Name))
}

func (h *Handler) confirmBackup(w http.ResponseWriter, r *http.Request) {
	var receipt api.BackupReceipt
	if decodeStrictly(w, r, &receipt) {
		done(w, h.o.Backups.Confirm(receipt))
	}
}

func (h *Handler) downloadBackup(w http.ResponseWriter, r *http.Request) {
	var encryption api.BackupEncryption
	if !decodeStrictly(w, r, &encryption) {
		return
	}
	out := &backupResponse{w: w, contentType: "application/x-tar"}
	progress := r.URL.Query().Get("progress") == "true"
	out.end(h.o.Backups.Download(r.Context(), caller(r).Name, encryption, progress, out))
}

func (h *Handler) backupFiles(w http.ResponseWriter, r *http.Request) {
	files, err := h.o.Backups.Files(r.Context())
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, files)
}

func (h *Handler) backupFile(w http.ResponseWriter, r *http.Request) {
	out := &backupResponse{w: w, contentType: "application/octet-stream"}
	out.end(h.o.Backups.CopyFile(r.Context(), caller(r).Name, r.PathValue("backup")+"/"+r.PathValue("name"), out))
}

// backupResponse begins a response at the first write, so that earlier errors get a status code.
type backupResponse struct {
	w           http.ResponseWriter
	contentType string
	begun       bool
}

func (b *backupResponse) end(err error) {
	switch {
	case err == nil:
	case b.begun:
		breakOff(b.w, err)
	default:
		done(b.w, err)
	}
}

func (b *backupResponse) Write(p []byte) (int, error) {
	if !b.begun {
		b.w.Header().Set("Content-Type", b.contentType)
		b.begun = true
	}
	_ = http.NewResponseController(b.w).SetWriteDeadline(time.Now().Add(downloadStall)) // a request over AMQP has no deadline
	return b.w.Write(p)
}

// Flush sends the buffered part of the response.
func (b *backupResponse) Flush() error { return http.NewResponseController(b.w).Flush() }
