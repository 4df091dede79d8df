package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	accessKeyID      = "AWS_ACCESS_KEY_ID"
	secretAccessKey  = "AWS_SECRET_ACCESS_KEY" //nolint:gosec // the name of a variable
	sessionTokenName = "AWS_SESSION_TOKEN"     //nolint:gosec // the name of a variable
)

// ErrNoCredentials means that no source of S3 credentials is configured.
var ErrNoCredentials = errors.New("no S3 credentials")

// login is a source of credentials.
type login struct {
	*credentials.Credentials
	profile  string // the AWS profile that they come from, if any
	endpoint string // the only server that may get them; empty if the source names none
}

// credentials chooses exactly one source of credentials. It does not fall back to others, because that
// would hide the error of the source that the user configured. The S3 client's own fallbacks would
// also end up asking the machine's metadata address.
func (o Options) credentials(client *http.Client, sent *secrets) (login, error) {
	if o.CredentialsDir != "" {
		if _, err := o.FS.Stat(o.CredentialsDir); err != nil {
			return login{}, fmt.Errorf("credentials directory: %w", err)
		}
		// The directory may hold only ca.crt, as with workload identity. The credentials then come from a
		// source below.
		if there, err := vfs.Exists(o.FS, path.Join(o.CredentialsDir, accessKeyID)); there || err != nil {
			return login{Credentials: credentials.New(&directoryCredentials{fs: o.FS, dir: o.CredentialsDir})}, err
		}
	}
	switch tokenFile := o.env("AWS_WEB_IDENTITY_TOKEN_FILE"); {
	case o.env(accessKeyID) != "" && o.env(secretAccessKey) == "":
		return login{}, fmt.Errorf("%s is set, but %s is not", accessKeyID, secretAccessKey)
	case o.env(accessKeyID) != "":
		return login{Credentials: credentials.NewStaticV4(o.env(accessKeyID), o.env(secretAccessKey), o.env(sessionTokenName))}, nil
	case tokenFile != "":
		return loginAt("the AWS token service (AWS_WEB_IDENTITY_TOKEN_FILE)", &credentials.STSWebIdentity{
			Client: client, STSEndpoint: o.stsEndpoint(), RoleARN: o.env("AWS_ROLE_ARN"),
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
				token, err := vfs.ReadFile(o.FS, tokenFile)
				text := strings.TrimSpace(string(token))
				sent.add("web identity", text)
				return &credentials.WebIdentityToken{Token: text}, err
			},
		}), nil
	}
	// If one of the container variables is set (EKS Pod Identity, ECS), the IAM provider asks only the
	// address in that variable.
	iam := &credentials.IAM{Client: client}
	iam.Container.CredentialsFullURI = o.env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	iam.Container.CredentialsRelativeURI = o.env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
	switch {
	case iam.Container.CredentialsRelativeURI != "":
		return loginAt("the ECS agent (AWS_CONTAINER_CREDENTIALS_RELATIVE_URI)", iam), nil
	case iam.Container.CredentialsFullURI != "":
		return loginAt("the EKS Pod Identity agent (AWS_CONTAINER_CREDENTIALS_FULL_URI)", iam), nil
	case o.InstanceRole:
		return loginAt("the machine's metadata service (--instance-role)", iam), nil
	}
	if profile := o.profile(); profile != nil {
		return o.profileLogin(profile, client)
	}
	const keys = accessKeyID + " and " + secretAccessKey
	if o.env("KUBERNETES_SERVICE_HOST") != "" {
		return login{}, fmt.Errorf("%w: put %s into the Secret that secretName names, or give the Pod's ServiceAccount an AWS role "+
			"(IRSA or EKS Pod Identity); Google Cloud Storage needs HMAC keys", ErrNoCredentials, keys)
	}
	return login{}, fmt.Errorf("%w: provide %s as environment variables or as files in --credentials-dir, set AWS_PROFILE, "+
		"or pass --instance-role", ErrNoCredentials, keys)
}

// stsEndpoint prefers the region in which this process runs to that of the bucket.
func (o Options) stsEndpoint() string {
	endpoint, region := credentials.DefaultSTSRoleEndpoint, cmp.Or(o.env("AWS_REGION"), o.env("AWS_DEFAULT_REGION"), o.Region)
	if strings.HasPrefix(region, "cn-") {
		endpoint = "https://sts." + region + ".amazonaws.com.cn"
	} else if region != "" {
		endpoint = "https://sts." + region + ".amazonaws.com"
	}
	return cmp.Or(o.env("AWS_ENDPOINT_URL_STS"), endpoint)
}

// serverCredentials names the server that has failed to provide credentials. The S3 client may
// report only an HTTP status, which looks like the bucket's response.
type serverCredentials struct {
	credentials.Provider
	server string
}

func loginAt(server string, provider credentials.Provider) login {
	return login{Credentials: credentials.New(serverCredentials{Provider: provider, server: server})}
}

func (s serverCredentials) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := s.Provider.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fmt.Errorf("get credentials from %s: %w", s.server, err)
	}
	return value, nil
}

// directoryCredentials rereads its files every minute, so that a rotated Secret needs no restart.
type directoryCredentials struct {
	credentials.Expiry
	fs  vfs.FS
	dir string
}

func (d *directoryCredentials) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return d.Retrieve()
}

func (d *directoryCredentials) Retrieve() (credentials.Value, error) {
	values := map[string]string{}
	for _, name := range []string{accessKeyID, secretAccessKey, sessionTokenName} {
		data, err := vfs.ReadFile(d.fs, path.Join(d.dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return credentials.Value{}, err
		}
		text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // Windows writes a byte order mark, or UTF-16
		values[name] = unquote(string(text))
		if values[name] == "" && name != sessionTokenName {
			return credentials.Value{}, fmt.Errorf("%s is missing or empty", path.Join(d.dir, name))
		}
	}
	d.SetExpiration(time.Now().Add(time.Minute), 0)
	return credentials.Value{
		AccessKeyID: values[accessKeyID], SecretAccessKey: values[secretAccessKey], SessionToken: values[sessionTokenName],
		SignerType: credentials.SignatureV4,
	}, nil
}

// unquote removes what surrounds a pasted value. Docker's --env-file and kubectl's --from-env-file keep quotes.
func unquote(value string) string {
	value = strings.TrimSpace(strings.TrimPrefix(value, "\ufeff"))
	if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}
