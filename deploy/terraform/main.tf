# Installs Trine into the Kubernetes cluster of your kubeconfig:
#   terraform init
#   terraform apply -var image_repository=registry.example/trine
terraform {
  required_version = ">= 1.5"

  required_providers {
    helm = {
      source  = "hashicorp/helm"
      version = "~> 3.0"
    }
    kubernetes = {
      source  = "hashicorp/kubernetes"
      version = "~> 2.38"
    }
    random = {
      source  = "hashicorp/random"
      version = "~> 3.6"
    }
  }
}

provider "kubernetes" {
  config_path = var.kubeconfig
}

provider "helm" {
  kubernetes = {
    config_path = var.kubeconfig
  }
}

resource "kubernetes_namespace_v1" "trine" {
  metadata {
    name = var.namespace
  }
}

# Terraform draws the key once and keeps it in its state. The key gives all rights, so protect the state.
resource "random_password" "cluster_key" {
  length  = 64
  special = false
}

resource "kubernetes_secret_v1" "cluster_key" {
  metadata {
    name      = "trine-cluster-key"
    namespace = kubernetes_namespace_v1.trine.metadata[0].name
  }

  data = {
    key = random_password.cluster_key.result
  }
}

locals {
  values = {
    replicaCount = var.replica_count
    image = {
      repository = var.image_repository
    }
    persistence = {
      size             = var.disk_size
      storageClassName = var.storage_class_name
    }
    retention = {
      metrics = "90d"
      logs    = "30d"
      traces  = "14d"
    }
    clusterKey = {
      existingSecret = kubernetes_secret_v1.cluster_key.metadata[0].name
    }
  }
}

resource "helm_release" "trine" {
  name      = "trine"
  namespace = kubernetes_namespace_v1.trine.metadata[0].name
  chart     = "${path.module}/../helm"
  values    = [yamlencode(local.values)]
  # An update restarts the nodes one by one, and each may wait for the others.
  timeout = 1800
}

output "url" {
  description = "Address of all APIs inside Kubernetes."
  value       = "http://${helm_release.trine.name}.${helm_release.trine.namespace}.svc:9090"
}
