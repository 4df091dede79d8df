package store

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
)

const (
	checkCredentials = "check the credentials (--credentials-dir, or secretName in the resource)"
	checkRegion      = "check the region (--region, or region in the resource) and the endpoint"
	useVirtualHost   = "pass --addressing=virtual-hosted, or set addressing: VirtualHosted in the resource"
)

// advice says what helps against an S3 error code.
var advice = map[string]string{
	"AccessDenied":                 "the credentials must allow this request, and the bucket's policy may require --sse (serverSideEncryption)",
	"AuthorizationHeaderMalformed": checkRegion,
	"InvalidAccessKeyId":           checkCredentials,
	"InvalidObjectState":           "bring the object back from the archive storage class",
	"NoSuchBucket":                 "check the URL and the endpoint, or create the bucket",
	"NoSuchKey":                    "the endpoint probably includes the bucket: remove it from the endpoint's host name",
	"PathStyleDomainForbidden":     useVirtualHost,
	"PermanentRedirect":            checkRegion,
	"SecondLevelDomainForbidden":   useVirtualHost,
	"SignatureDoesNotMatch":        checkCredentials,
}

// requestError is a failed S3 request, with a text that is safe to log.
type requestError struct {
	text  string
	cause error
}

func (e *requestError) Error() string { return e.text }
func (e *requestError) Unwrap() error { return e.cause }

// explain adds the server's error code, which the S3 client's message omits, and what helps. It removes credentials.
func (s *s3) explain(err error) error {
	if err == nil {
		return nil
	}
	text, response := err.Error(), minio.ToErrorResponse(err)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case untrusted:
		text += "; pass its CA with --ca-file, or as ca.crt beside the credentials"
	case strings.HasPrefix(response.Code, strconv.Itoa(response.StatusCode)):
		// The body is not an S3 error. Do not quote it, because a proxy's error page may repeat the request's headers.
		text = fmt.Sprintf("HTTP %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	case response.Code != "":
		text = fmt.Sprintf("%s (HTTP %d): %s", response.Code, response.StatusCode, strings.TrimSuffix(text, "."))
	}
	if help := advice[response.Code]; help != "" {
		text += "; " + help
	}
	if response.StatusCode == http.StatusForbidden {
		err = fs.ErrPermission
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil // a missing file with credentials is not a missing object
	}
	return &requestError{fmt.Sprintf("%.1000s", s.transport.secrets.remove(text)), err}
}

// secrets holds the latest credentials that were sent, because a server's error message may repeat them.
type secrets struct {
	values sync.Map // by the kind of credential
}

var (
	accessKeyInHeader = regexp.MustCompile(`Credential=([^/]+)/`)
	signature         = regexp.MustCompile(`Signature=[0-9a-f]+`)
)

func (s *secrets) add(kind, value string) {
	if len(value) >= 4 { // a shorter value would match ordinary words
		s.values.Store(kind, value)
	}
}

func (s *secrets) addRequest(r *http.Request) {
	if m := accessKeyInHeader.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		s.add(accessKeyID, m[1])
	}
	s.add(sessionTokenName, cmp.Or(r.Header.Get("X-Amz-Security-Token"), r.Header.Get("X-Amz-S3session-Token")))
}

func (s *secrets) remove(text string) string {
	for _, stored := range s.values.Range {
		value, _ := stored.(string)
		for _, form := range []string{value, url.QueryEscape(value), html.EscapeString(value)} {
			text = strings.ReplaceAll(text, form, redacted)
		}
	}
	return signature.ReplaceAllString(text, "Signature="+redacted)
}

const redacted = "REDACTED"

// Redact returns a location without the credentials that a user may have put into it, for messages.
func Redact(location string) string {
	scheme, rest, isURL := strings.Cut(location, "://")
	if !isURL {
		return location
	}
	if hasUserInfo(rest) {
		rest = redacted + rest[strings.LastIndexByte(rest, '@'):]
	}
	if before, _, hasQuery := strings.Cut(rest, "?"); hasQuery {
		rest = before + "?" + redacted
	}
	return scheme + "://" + rest
}

// hasUserInfo recognizes KEY:SECRET@ after a URL's scheme. A secret may contain slashes, and a prefix may contain an @.
func hasUserInfo(rest string) bool {
	host, _, _ := strings.Cut(rest, "/")
	return strings.Contains(rest, "@") && strings.ContainsAny(host, ":@")
}
