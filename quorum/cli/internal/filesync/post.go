package filesync

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"unicode"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
)

const excerptBytesMax = 300

// post sends one notification. The text of its error is shown on the health port, so it has nothing from the URL or from the
// program but the status code. It also stays the same while the cause does.
func (s *syncer) post(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return errors.New("the URL is not valid")
	}
	c := http.Client{
		Timeout:   s.Timeout,
		Transport: &http.Transport{DialContext: s.Dial, DisableKeepAlives: true},
		// A redirect would turn the POST into a GET, whose success says nothing about a reload.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := c.Do(request)
	if err != nil {
		return s.explain(errors.Unwrap(err)) // without the URL, which may contain a token
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, excerptBytesMax+1)) // a part of it helps too
	summary := fmt.Sprint("the response is ", response.StatusCode, " ", http.StatusText(response.StatusCode))
	return &sidecar.DetailedError{Summary: strings.TrimSpace(summary), Details: excerpt(string(body))}
}

// explain describes a request without a response. The errors of net/http can have a local port, the time, or the program's output.
func (s *syncer) explain(err error) error {
	_, isLookup := errors.AsType[*net.DNSError](err)
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	network, isNetwork := errors.AsType[net.Error](err)
	operation, isOperation := errors.AsType[*net.OpError](err)
	summary := "the program has sent no valid HTTP response"
	switch {
	case isLookup:
		summary = "the host name cannot be resolved"
	case isCertificate:
		summary = "the program's certificate cannot be verified: for a private CA, set SSL_CERT_FILE to its certificate"
	case isNetwork && network.Timeout():
		return fmt.Errorf("the program has not responded within %s: raise --timeout if its reload takes longer", s.Timeout)
	case isOperation:
		return operation.Err
	}
	return &sidecar.DetailedError{Summary: summary, Details: excerpt(err.Error())}
}

// excerpt returns the start of a text as one printable line.
func excerpt(text string) string {
	if len(text) > excerptBytesMax {
		text = text[:excerptBytesMax] + "…"
	}
	var b strings.Builder
	for _, r := range strings.Join(strings.Fields(text), " ") {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
