package blobs

import (
	"context"
	"hash/maphash"
	"io"
	"time"
)

// A resumableDownload reads a range of an object, and survives dropped connections.
//
// The drivers cannot request a specific version of an object, so the object may have changed after a dropped
// connection. A download therefore requests the whole range again, and continues only if the new response starts with
// the bytes already delivered.
type resumableDownload struct {
	ctx         context.Context
	sendRequest func() (*bodyWithReadTimeout, error)
	body        *bodyWithReadTimeout

	failures       int
	deliveredBytes int64
	deliveredHash  maphash.Hash // hash of the delivered bytes
	err            error        // once set, ends the download
}

func (b prefixedBucket) startDownload(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	d := &resumableDownload{ctx: ctx, sendRequest: func() (*bodyWithReadTimeout, error) { return b.requestRange(ctx, name, offset, length) }}
	var err error
	if d.body, err = d.sendRequest(); err != nil {
		return nil, b.wrapNotExist(ctx, name, err)
	}
	return d, nil
}

func (d *resumableDownload) Read(p []byte) (n int, _ error) {
	if d.err == nil {
		n, d.err = d.body.Read(p)
		d.deliveredBytes += int64(n)
		d.deliveredHash.Write(p[:n])
		if d.err != nil && d.resume(d.err) {
			d.err = nil
		}
	}
	return n, d.err
}

// resume replaces the body after a connection error, and reports whether the download can continue.
func (d *resumableDownload) resume(err error) bool {
	for isConnectionError(err) {
		if d.failures++; !backOff(d.ctx, d.failures) {
			return false
		}
		body, failed := d.sendRequest()
		if failed != nil { // the SDK has already retried
			return false
		}
		_ = d.body.Close()
		d.body = body
		var repeated maphash.Hash
		repeated.SetSeed(d.deliveredHash.Seed())
		if _, err = io.CopyN(&repeated, body, d.deliveredBytes); err == nil {
			return repeated.Sum64() == d.deliveredHash.Sum64()
		}
	}
	return false
}

func (d *resumableDownload) Close() error { return d.body.Close() }

// A bodyWithReadTimeout is a response body whose reads fail after responseTimeout. Time between reads does not count.
type bodyWithReadTimeout struct {
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (b prefixedBucket) requestRange(ctx context.Context, name string, offset, length int64) (*bodyWithReadTimeout, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(responseTimeout, func() { cancel(errTimeout) })
	defer timer.Stop()
	body, err := b.NewRangeReader(ctx, b.prefix+name, offset, length, nil)
	if err != nil {
		cancel(nil)
		return nil, timeoutError(ctx, err)
	}
	return &bodyWithReadTimeout{body, ctx, cancel, timer}, nil
}

func (t *bodyWithReadTimeout) Read(p []byte) (int, error) {
	t.timer.Reset(responseTimeout)
	defer t.timer.Stop()
	n, err := t.body.Read(p)
	if err == io.EOF {
		return n, err
	}
	return n, timeoutError(t.ctx, err)
}

func (t *bodyWithReadTimeout) Close() error {
	defer t.cancel(nil)
	return t.body.Close()
}
