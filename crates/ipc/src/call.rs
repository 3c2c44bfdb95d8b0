//! The method table as types: each method's parameters and result.
//! Spec: §8.2

// Without schemas, the bound asks for nothing more.
#[cfg(not(feature = "schema"))]
use std::marker::Sized as JsonSchema;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::methods::Method;
use crate::params::Params;

/// One method as a type.
pub trait Call {
    /// The method.
    const METHOD: Method;
    /// The method's parameters.
    type Params: Params;
    /// The method's result.
    type Result: Serialize + DeserializeOwned + JsonSchema;
}

macro_rules! calls {
    ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
        $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {$(
        #[doc = concat!("`", $name, "`. Spec: ", $spec)]
        #[derive(Clone, Copy, Debug)]
        pub enum $variant {}

        impl Call for $variant {
            const METHOD: Method = Method::$variant;
            type Params = $params;
            type Result = $result;
        }
    )*};
}
crate::for_each_method!(calls);
