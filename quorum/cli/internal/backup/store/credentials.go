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

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	accessKeyID      = "AWS_ACCESS_KEY_ID"
	secretAccessKey  = "AWS_SECRET_ACCESS_KEY" //nolint:gosec // the name of a variable
	sessionTokenName = "AWS_SESSION_TOKEN"     //nolint:gosec // the name of a variable
)

// credentials chooses exactly one source of credentials. It does not fall back to others, because that
// would hide the error of the source that the user configured. The S3 client's own fallbacks would
// also end up asking the machine's metadata address.
func (o Options) credentials(client *http.Client) (*credentials.Credentials, error) {
	if o.CredentialsDir != "" {
		if _, err := o.FS.Stat(o.CredentialsDir); err != nil {
			return nil, fmt.Errorf("credentials directory: %w", err)
		}
		// The directory may hold only ca.crt, as with workload identity. The credentials then come from a
		// source below.
		if there, err := vfs.Exists(o.FS, path.Join(o.CredentialsDir, accessKeyID)); there || err != nil {
			return credentials.New(&directoryCredentials{fs: o.FS, dir: o.CredentialsDir}), err
		}
	}
	switch tokenFile := o.env("AWS_WEB_IDENTITY_TOKEN_FILE"); {
	case o.env(accessKeyID) != "" && o.env(secretAccessKey) == "":
		return nil, fmt.Errorf("%s is set, but %s is not", accessKeyID, secretAccessKey)
	case o.env(accessKeyID) != "":
		return credentials.NewStaticV4(o.env(accessKeyID), o.env(secretAccessKey), o.env(sessionTokenName)), nil
	case tokenFile != "":
		return credentials.New(&credentials.STSWebIdentity{
			Client: client, STSEndpoint: o.stsEndpoint(), RoleARN: o.env("AWS_ROLE_ARN"),
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
				token, err := vfs.ReadFile(o.FS, tokenFile)
				return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
			},
		}), nil
	}
	// If one of the container variables is set (EKS Pod Identity, ECS), the IAM provider asks only the
	// address in that variable.
	iam := &credentials.IAM{Client: client}
	iam.Container.CredentialsFullURI = o.env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	iam.Container.CredentialsRelativeURI = o.env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
	if iam.Container.CredentialsFullURI != "" || iam.Container.CredentialsRelativeURI != "" || o.InstanceRole {
		return credentials.New(iam), nil
	}
	return nil, fmt.Errorf("no S3 credentials: provide %s and %s as environment variables or as files in the credentials "+
		"directory (on Kubernetes, the Secret), set up workload identity, or pass --instance-role", accessKeyID, secretAccessKey)
}

func (o Options) stsEndpoint() string {
	endpoint := credentials.DefaultSTSRoleEndpoint
	if strings.HasPrefix(o.Region, "cn-") {
		endpoint = "https://sts." + o.Region + ".amazonaws.com.cn"
	} else if o.Region != "" {
		endpoint = "https://sts." + o.Region + ".amazonaws.com"
	}
	return cmp.Or(o.env("AWS_ENDPOINT_URL_STS"), endpoint)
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
		if values[name] = strings.TrimSpace(string(data)); values[name] == "" && name != sessionTokenName {
			return credentials.Value{}, fmt.Errorf("%s is missing or empty", path.Join(d.dir, name))
		}
	}
	d.SetExpiration(time.Now().Add(time.Minute), 0)
	return credentials.Value{
		AccessKeyID: values[accessKeyID], SecretAccessKey: values[secretAccessKey], SessionToken: values[sessionTokenName],
		SignerType: credentials.SignatureV4,
	}, nil
}
