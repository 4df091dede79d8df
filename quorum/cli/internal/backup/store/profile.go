package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// profile returns the profile of AWS's shared files, or nil if the user has neither named one nor such a file.
func (o Options) profile() *credentials.FileAWSCredentials {
	name, file := o.env("AWS_PROFILE"), o.env("AWS_SHARED_CREDENTIALS_FILE")
	if name == "" && file == "" {
		file = path.Join(o.env("HOME"), ".aws", "credentials")
		if there, _ := vfs.Exists(o.FS, file); !there || o.env("HOME") == "" {
			return nil
		}
	}
	return &credentials.FileAWSCredentials{Filename: file, Profile: cmp.Or(name, "default")}
}

func (o Options) profileLogin(profile *credentials.FileAWSCredentials, client *http.Client) (login, error) {
	creds := credentials.New(profile)
	value, err := creds.GetWithContext(&credentials.CredContext{Client: client})
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return login{}, fmt.Errorf("AWS profile %q: %w", profile.Profile, err)
	}
	if err != nil || value.AccessKeyID == "" { // do not quote the error: it may contain a line of the file
		return login{}, fmt.Errorf("AWS profile %q is missing or gives no keys: check it, or export its keys with `%s`",
			profile.Profile, shellquote.Command("aws configure export-credentials --profile %s --format env", profile.Profile))
	}
	endpoint, err := o.profileEndpoint(profile.Profile)
	if err != nil {
		return login{}, fmt.Errorf("AWS profile %q: %w", profile.Profile, err)
	}
	return login{Credentials: creds, profile: profile.Profile, endpoint: endpoint}, nil
}

// profileEndpoint returns the S3 endpoint that a profile names, or "". The S3 client reads only a profile's keys. As in the AWS
// CLI, a setting for S3 overrides one for all services, and the credentials file overrides the config file.
func (o Options) profileEndpoint(name string) (string, error) {
	config, err := o.sharedFile("AWS_CONFIG_FILE", "config")
	if err != nil {
		return "", err
	}
	keys, err := o.sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err != nil {
		return "", err
	}
	sections := []*ini.Section{keys.Section(name), config.Section("profile " + name)}
	if name == "default" {
		sections = append(sections, config.Section(name))
	}
	var forS3, forAll string
	for _, section := range sections {
		services := config.Section("services " + section.Key("services").String())
		forS3 = cmp.Or(forS3, nestedEndpoint(services), nestedEndpoint(section))
		forAll = cmp.Or(forAll, section.Key("endpoint_url").String())
	}
	return cmp.Or(forS3, forAll), nil
}

// sharedFile reads one of AWS's two shared files. A missing file is empty.
func (o Options) sharedFile(variable, base string) (*ini.File, error) {
	home, _ := os.UserHomeDir() // where the S3 client looks if HOME is not set, as on Windows
	name := cmp.Or(o.env(variable), path.Join(cmp.Or(o.env("HOME"), home), ".aws", base))
	text, err := vfs.ReadFile(o.FS, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true, InsensitiveKeys: true}, text)
	if err != nil { // do not quote the error: it contains a line of the file
		return nil, fmt.Errorf("%s is not a valid INI file", name)
	}
	return file, nil
}

// nestedEndpoint returns the endpoint_url that is indented below the line "s3 =".
func nestedEndpoint(section *ini.Section) string {
	for _, line := range section.Key("s3").NestedValues() {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "endpoint_url" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
