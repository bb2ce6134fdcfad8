variable "kubeconfig" {
  description = "Path of the kubeconfig. Its current context names the cluster."
  type        = string
  default     = "~/.kube/config"
}

variable "namespace" {
  description = "Namespace to create for Trine. Its removal deletes the volumes, too."
  type        = string
  default     = "trine"
}

variable "image_repository" {
  description = "Name of the image without its tag, such as registry.example/trine."
  type        = string
  default     = "trine"
}

variable "replica_count" {
  description = "Number of nodes: 1, or 3 and more."
  type        = number
  default     = 3
}

variable "disk_size" {
  description = "Size of each node's volume."
  type        = string
  default     = "100Gi"
}

variable "storage_class_name" {
  description = "Class of the volumes. Empty: the default class."
  type        = string
  default     = ""
}
