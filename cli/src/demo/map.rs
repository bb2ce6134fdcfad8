//! The services of the shop, their pods, and the calls that each kind of visit makes.

pub(super) const NAMESPACE: &str = "shop";

/// One instance of a service.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pod {
    pub(super) service: &'static str,
    pub(super) name: &'static str,
    /// Memory in good health.
    pub(super) memory_mib: u32,
}

const fn pod(service: &'static str, name: &'static str, memory_mib: u32) -> Pod {
    Pod { service, name, memory_mib }
}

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

impl Pod {
    /// Whether this is the pod of the incident.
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
