//! The services of the shop, their pods, and the calls that each kind of visit makes.

pub(super) const NAMESPACE: &str = "shop";

/// One instance of a service.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pod {
    pub(super) service: &'static str,
    pub(super) name: &'static str,
    /// Memory in good health.
    pub(super) memory_mib: u32,
    /// Only the pods of the large shop have one.
    pub(super) place: Option<Place>,
}

/// Details of a pod's deployment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) node: &'static str,
    pub(super) address: &'static str,
    pub(super) version: &'static str,
    /// Traffic, relative to the other pods of the service.
    pub(super) weight: usize,
}

impl Place {
    /// Whether the pod has the newer one of its service's two versions.
    pub(super) fn is_updated(&self) -> bool {
        !self.version.ends_with(".0")
    }
}

const fn pod(service: &'static str, name: &'static str, memory_mib: u32) -> Pod {
    Pod { service, name, memory_mib, place: None }
}

/// Pods of the small shop, whose incident repeats.
pub(super) static PODS: [Pod; 8] = [
    pod("frontend", "frontend-6c9f7d54b8-h2x7q", 140),
    pod("frontend", "frontend-6c9f7d54b8-w9k4t", 146),
    pod("catalog", "catalog-5b8d6f9c47-m3vzp", 210),
    pod("cart", "cart-79c4b6d8f5-r8n2c", 64),
    pod("checkout", "checkout-84f5c7b96d-t5j6b", 96),
    pod("payment", "payment-7d9b8c6f54-f4q8s", 120),
    pod("payment", "payment-7d9b8c6f54-x7l2m", 124),
    pod("shipping", "shipping-66d7f8b5c9-c6g9d", 48),
];

/// Pods of the large shop, which gets planted incidents. No node or new version has only one pod.
pub(super) static FLEET: [Pod; 21] = [
    pod("frontend", "frontend-jsmvvcb5kj-9q5qw", 142).at("worker-1", "10.42.1.11", "4.12.0", 3),
    pod("frontend", "frontend-jg7nb2g8c4-5kv7n", 146).at("worker-2", "10.42.2.18", "4.12.1", 1),
    pod("frontend", "frontend-jg7nb2g8c4-n4q86", 141).at("worker-3", "10.42.3.25", "4.12.1", 1),
    pod("frontend", "frontend-jg7nb2g8c4-brjx4", 144).at("worker-4", "10.42.4.32", "4.12.1", 1),
    pod("catalog", "catalog-p5tspjm7bk-vxxls", 219).at("worker-5", "10.42.5.39", "2.7.0", 1),
    pod("catalog", "catalog-p5tspjm7bk-tzh5t", 214).at("worker-1", "10.42.1.46", "2.7.0", 1),
    pod("catalog", "catalog-frwrmc7bpp-fv2nt", 218).at("worker-2", "10.42.2.53", "2.7.1", 1),
    pod("catalog", "catalog-frwrmc7bpp-69r9l", 211).at("worker-3", "10.42.3.60", "2.7.1", 1),
    pod("cart", "cart-ds89kkx9mm-f6n6n", 73).at("worker-4", "10.42.4.67", "1.19.0", 1),
    pod("cart", "cart-ds89kkx9mm-xd94k", 74).at("worker-5", "10.42.5.74", "1.19.0", 1),
    pod("cart", "cart-zjl9ssbptb-vwcvq", 74).at("worker-1", "10.42.1.81", "1.19.1", 1),
    pod("cart", "cart-zjl9ssbptb-7vkrt", 74).at("worker-2", "10.42.2.88", "1.19.1", 1),
    pod("checkout", "checkout-bmvlvgh25k-4d49x", 98).at("worker-3", "10.42.3.95", "3.4.0", 1),
    pod("checkout", "checkout-lj4jhpxdlm-5p6gm", 106).at("worker-4", "10.42.4.102", "3.4.1", 1),
    pod("checkout", "checkout-lj4jhpxdlm-htk4b", 99).at("worker-5", "10.42.5.109", "3.4.1", 1),
    pod("payment", "payment-l5t6m5dvtp-r5qwk", 129).at("worker-1", "10.42.1.116", "5.1.0", 1),
    pod("payment", "payment-l5t6m5dvtp-p7gb8", 129).at("worker-2", "10.42.2.123", "5.1.0", 1),
    pod("payment", "payment-9p88h25wsk-mjctk", 123).at("worker-3", "10.42.3.130", "5.1.1", 1),
    pod("payment", "payment-9p88h25wsk-c7x77", 126).at("worker-4", "10.42.4.137", "5.1.1", 1),
    pod("shipping", "shipping-tb2glwsp8v-mj6q4", 53).at("worker-5", "10.42.5.144", "0.9.0", 1),
    pod("shipping", "shipping-tb2glwsp8v-hf6fj", 52).at("worker-1", "10.42.1.151", "0.9.0", 1),
];

impl Pod {
    const fn at(self, node: &'static str, address: &'static str, version: &'static str, weight: usize) -> Self {
        Self { place: Some(Place { node, address, version, weight }), ..self }
    }

    /// Whether this is the pod of the incident that repeats.
    pub(super) fn leaks(&self) -> bool {
        *self == PODS[6]
    }
}

/// An HTTP route of a service.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) service: &'static str,
    pub(super) method: &'static str,
    pub(super) route: &'static str,
    /// Usual time that the service itself needs.
    pub(super) work_ms: f64,
    /// Calls in their order. A failed call ends the request.
    pub(super) calls: &'static [Call],
}

#[derive(Debug)]
pub(super) enum Call {
    Http(Endpoint),
    Database { system: &'static str, operation: &'static str, statement: &'static str, usual_ms: f64 },
}

const fn endpoint(
    service: &'static str,
    method: &'static str,
    route: &'static str,
    work_ms: f64,
    calls: &'static [Call],
) -> Endpoint {
    Endpoint { service, method, route, work_ms, calls }
}

const fn postgres(operation: &'static str, statement: &'static str) -> Call {
    Call::Database { system: "postgresql", operation, statement, usual_ms: 4.0 }
}

const fn redis(operation: &'static str, statement: &'static str) -> Call {
    Call::Database { system: "redis", operation, statement, usual_ms: 0.6 }
}

const PRODUCTS: Call = Call::Http(endpoint(
    "catalog",
    "GET",
    "/items",
    6.0,
    &[postgres("SELECT items", "SELECT id, name, price FROM items WHERE category = $1")],
));
const ADD: Call = Call::Http(endpoint("cart", "POST", "/carts/{id}", 2.0, &[redis("HINCRBY", "HINCRBY cart:? ? ?")]));
const READ: Call = Call::Http(endpoint("cart", "GET", "/carts/{id}", 1.5, &[redis("HGETALL", "HGETALL cart:?")]));
const CHARGE: Call = Call::Http(endpoint(
    "payment",
    "POST",
    "/charges",
    35.0,
    &[postgres("INSERT charges", "INSERT INTO charges (order_id, cents) VALUES ($1, $2)")],
));
const SHIP: Call = Call::Http(endpoint("shipping", "POST", "/shipments", 12.0, &[]));
const ORDER: Call = Call::Http(endpoint("checkout", "POST", "/orders", 8.0, &[READ, CHARGE, SHIP]));

/// First request of each kind of visit.
pub(super) static VISITS: [Endpoint; 3] = [
    endpoint("frontend", "GET", "/products", 9.0, &[PRODUCTS]),
    endpoint("frontend", "POST", "/cart", 4.0, &[ADD]),
    endpoint("frontend", "POST", "/checkout", 5.0, &[ORDER]),
];
