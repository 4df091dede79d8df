package store

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// pageTimeout limits one attempt to read a page of a listing, or the bucket's region.
const pageTimeout = 30 * time.Second

var errNotS3 = errors.New("the response is not a listing of this bucket: check that the endpoint is the S3 API, and not a web console")

// transport sees the requests of the S3 client, and does what that client lacks. The client retries a request for which
// RoundTrip returns an error.
type transport struct {
	next    http.RoundTripper
	bucket  string
	secrets *secrets
	skew    atomic.Int64 // the local clock minus the Date header of the last response
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.secrets.addRequest(r)
	query := r.URL.Query()
	if !query.Has("prefix") && !query.Has("location") {
		return t.send(r) // the caller's context limits a request for an object
	}
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	response, err := t.send(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	page, err := io.ReadAll(io.LimitReader(response.Body, MaxObjectBytes))
	_ = response.Body.Close()
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	if response.StatusCode == http.StatusOK && !t.valid(page, query.Has("prefix")) {
		return nil, errNotS3
	}
	response.Body = io.NopCloser(bytes.NewReader(page))
	return response, nil
}

func (t *transport) send(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		t.skew.Store(int64(time.Since(date)))
	}
	return response, nil
}

// valid reports whether a page comes from an S3 server. The S3 client takes any XML document for an empty listing. A page
// with objects may have another bucket name, as behind an alias.
func (t *transport) valid(page []byte, listing bool) bool {
	var document struct {
		XMLName  xml.Name
		Name     string
		Contents []struct{}
	}
	if xml.Unmarshal(page, &document) != nil {
		return false
	}
	if !listing {
		return document.XMLName.Local != "html"
	}
	return len(document.Contents) > 0 || document.XMLName.Local == "ListBucketResult" && document.Name == t.bucket
}
