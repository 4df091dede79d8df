package v1alpha1

import "encoding/json"

// MemberConfig maps keys of the members' configuration file to their values.
//
// +kubebuilder:validation:MaxProperties=64
type MemberConfig map[string]ConfigValue

// ConfigValue is the value of a configuration key. A manifest can give it as a string or an integer.
//
// +kubebuilder:validation:XIntOrString
// +kubebuilder:validation:Type=""
type ConfigValue string

// UnmarshalJSON accepts a string or a number. Unlike intstr.IntOrString, it is not limited to 32 bits.
func (v *ConfigValue) UnmarshalJSON(data []byte) error {
	var number json.Number
	if json.Unmarshal(data, &number) == nil {
		*v = ConfigValue(number)
		return nil
	}
	return json.Unmarshal(data, (*string)(v))
}
